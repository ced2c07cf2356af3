#!/usr/bin/env bash
# leaves-nothing.sh: starts a test cluster and removes it, in peace and interrupted, and compares before and after: namespaces, mounts,
# processes, cgroups, sysctls, network, files. Prints what differs; fails if anything does.
#
# It runs in network, mount and PID namespaces of its own, with a layer above the machine's folders. All that changes there is the work of
# this cluster, whatever else the machine does at the time.
set -euo pipefail

HERE=$(cd "$(dirname "$0")" && pwd)
BED=$HERE/bed.sh
export BED_NAME=left BED_DEMO=1 BED_WEIGHT=1
unset KEEP_BED BED_CONTROL_PLANES BED_PEERS
# shellcheck source=tests/bed/common.sh
. "$HERE/common.sh"
PATH=$("$HERE/../setup.sh" path):$PATH
LAYERS=/run/layers

# Those that the cluster's scripts, a kubelet or kube-proxy set.
SYSCTLS='^(vm\.(overcommit_memory|panic_on_oom)|kernel\.(panic|keys)|net\.ipv[46]\.(ip_forward|conf\.(all|default)|neigh\.default))'

isolate() {
  local folder family number
  mount --no-mtab -t tmpfs -o mode=755 none /run
  mkdir /run/mount # mount(8) makes it when it likes
  for folder in /etc /opt /var/lib /var/log; do
    # A layer would hide what is mounted below it, and the locks of other clusters.
    [[ -d $folder && ":$REPOSITORY:$TOOLS:$BED_CACHE:$BED_STATE" != *":$folder/"* ]] || continue
    mkdir -p "$LAYERS"/{upper,work}"$folder"
    mount -t overlay -o "lowerdir=$folder,upperdir=$LAYERS/upper$folder,workdir=$LAYERS/work$folder" overlay "$folder"
  done
  # Only the machine's first network namespace has the limits of neighbour tables, and other clusters change them. Files take their place.
  for family in ipv4 ipv6; do
    folder=/proc/sys/net/$family/neigh
    mount -t tmpfs none "$folder"
    mkdir "$folder/default"
    for number in 1 2 3; do echo $((number * 128)) >"$folder/default/gc_thresh$number"; done
  done
  ip link set lo up
}

# Each line names what it is about, so that a difference reads by itself.
look() {
  awk '{print "mount", $5, $4, $(NF-2), $(NF-1)}' /proc/self/mountinfo
  find /sys/fs/cgroup -maxdepth 2 -name "$PREFIX" -printf 'cgroup %p\n' 2>/dev/null || true
  sysctl --all --pattern "$SYSCTLS" 2>/dev/null | sed 's/^/sysctl /'
  # A module for tunnels puts a link without Ethernet into every namespace when it is loaded.
  ip -brief link | awk '$1 !~ /@NONE$/ { print "link", $1 }'
  ip route show table all | sed 's/^/route /'
  nft list ruleset | sed 's/^/nft /'
  find /run -path "$LAYERS/work" -prune -o -printf 'file %p\n' | sed "s#$LAYERS/upper/#/#"
  [[ ! -e $BED_STATE ]] || echo "file $BED_STATE"
}

# Without another process, which would count itself. This script is the first of its namespace.
no_process_is_left() {
  local processes=(/proc/[0-9]*)
  ((${#processes[@]} == 1))
}

# compare WHAT: now against before.
compare() {
  local after difference limit=$((SECONDS + 10))
  until no_process_is_left; do # one that was killed takes a moment to end
    ((SECONDS < limit)) || die "processes are left after $1:"$'\n'"$(ps -e -o pid,args)"
    sleep 0.1
  done
  after=$(look | sort -u)
  # Mounts that were there before are those of others, who may remove them.
  difference=$(diff <(echo "$BEFORE") - <<<"$after" | grep '^[<>]' | grep -v '^< mount ' || true)
  [[ -z $difference ]] || die "differs after $1 (< before, > after):"$'\n'"$difference"
  echo "leaves-nothing: nothing is left after $1"
}

# has_made PID FILE
has_made() {
  [[ -e /proc/$1 ]] || die "the start has ended before it made $2"
  [[ -e $2 ]]
}

# interrupt_at FILE WHEN: interrupts a start as soon as it has made FILE. Its command never ends, so the signal is never too late.
interrupt_at() {
  local run status=0
  env --default-signal=INT "$BED" run sleep infinity &
  run=$!
  until_true 600 "$1" has_made "$run" "$1" # clusters start one after the other
  kill -INT "$run"
  wait "$run" || status=$?
  ((status == 130)) || die "run ended with $status instead of 130"
  compare "an interruption $2"
}

clean_up() {
  jobs -p | xargs -r kill 2>/dev/null || true
  wait
  [[ ! -e $BED_STATE ]] || "$BED" down
}

((EUID == 0)) || die 'needs root'
if (($$ != 1)); then
  "$BED" build
  exec flock --no-fork "$BED_CACHE/leaves-nothing.lock" unshare --net --mount --pid --fork --kill-child --mount-proc -- "$0"
fi

isolate
trap 'exit 130' INT
trap 'exit 143' TERM
trap clean_up EXIT
"$BED" down # what a killed run has left
BEFORE=$(look | sort -u)

"$BED" up
[[ $(look | grep gc_thresh | sort) != "$(grep gc_thresh <<<"$BEFORE")" ]] || die 'the raised limits of neighbour tables are not seen'
"$BED" exec client sleep 1d &
disown # its end is not worth a message
"$BED" exec admin kubectl create deployment web --image=docker.io/library/busybox:bed --replicas=3 -- sleep 1d
"$BED" exec admin kubectl rollout status deployment/web --timeout=60s
"$BED" down
compare 'up and down'

interrupt_at "$BED_STATE/namespaces" 'while the segment is made'
interrupt_at "$BED_STATE/n1/pid" 'while the nodes start'
interrupt_at "$BED_STATE/n1/var/lib/etcd/member" 'while the control plane starts'
