#!/usr/bin/env bash
# memory-compared.sh [COUNT [PROGRAM...]]: memory and processor time of kube-vip, the original kube-vip and MetalLB's speaker while each
# announces COUNT Services (500) by ARP. PROGRAM is `this`, `original`, `speaker` or `released`, the last release, on a single node; with
# `_of_3` after its name it runs on three. Memory is that of the largest process, and processor time that of all together.
#
#   KUBE_VIP_RELEASED   as for tests/released.sh; with it `released_of_3` is among the default programs
#   REPORT              a file for the figures as JSON, in the form of the other parts of the benchmark
#
# Those with the same number of nodes run at the same time, because most of it is waiting. They start one by one, the original last: on
# busy processors it misses the renewal of its Lease, and ends.
# Each runs with the settings of its manifest, beside an API server of its own, in namespaces that end with it. The Nodes and the endpoints
# are objects without anything behind them. Needs root, `make static`, and Go's module proxy for the two other programs.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/bed/common.sh

QUIET_TIME=5 # seconds without a line in the logs, after which a start is over
SETTLING=60 # seconds from the end of the last start to the first reading, and a third of that between readings
# MiB of RssAnon for the owner of 500 Services. VmRSS has no goal: most of it is pages of the program file, which the kernel can drop.
MEMORY_GOAL=10
SUBNET=198.18.0.0/16

main() {
  local count=${1:-500} programs=("${@:2}") name nodes
  ((EUID == 0)) || die 'network namespaces need root'
  [[ $count =~ ^[0-9]{1,4}$ && $count -gt 0 ]] || die "COUNT is from 1 to 9999, not \"$count\""
  if ((${#programs[@]} == 0)); then
    programs=(this speaker original this_of_3 ${KUBE_VIP_RELEASED:+released_of_3} speaker_of_3 original_of_3)
  fi
  tests/bed/bed.sh build
  trap 'exit 130' INT
  trap 'exit 143' TERM
  trap clean_up EXIT
  WORK=$(mktemp -d)
  for name in "${programs[@]}"; do program "${name%_of_3}" >/dev/null; done # nothing is compiled during a measurement
  for nodes in 1 3; do measure_together "$count" "$nodes" "${programs[@]}"; done
  echo "With $count addresses. Memory: MiB of the largest process, median of three readings. CPU: percent of one core, of all processes."
  printf '%-10s %5s %8s %8s %8s\n' program nodes VmRSS RssAnon CPU
  cat "$WORK/results"
  if ((count == 500)); then
    awk -v goal="$MEMORY_GOAL" '$1 == "this" && $2 == 1 { print "goal: RssAnon of at most", goal, "MiB:", ($4 <= goal ? "met" : "MISSED") }' \
      "$WORK/results"
  fi
  [[ -z ${REPORT:-} ]] || print_json >"$REPORT"
}

nodes_of() { if [[ $1 == *_of_3 ]]; then echo 3; else echo 1; fi; }

# measure_together COUNT NODES PROGRAM...: those of the programs that run on so many nodes.
measure_together() {
  local count=$1 nodes=$2 name names=() round home homes=() pid pids=()
  for name in "${@:3}"; do
    [[ $(nodes_of "$name") != "$nodes" ]] || names+=("${name%_of_3}")
  done
  round=$(mktemp -d "$WORK/round.XXXXXX")
  for name in "${names[@]}"; do
    PROGRAM=$(program "$name")
    home=$(mktemp -d "$round/$name.XXXXXX")
    homes+=("$home")
    env -i PATH="$PATH" HOME="$home" KUBE_VIP_BED_CACHE="$BED_CACHE" PROGRAM="$PROGRAM" METALLB="$(metallb_crds "$name")" \
      TOGETHER="${#names[@]}" \
      unshare --net --mount --pid --fork --mount-proc tools/memory-compared.sh --inside "$count" "$name" "$nodes" >"$home/result" &
    pids+=($!)
    until_true 900 "the start of $name" test -e "$home/started"
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
  for home in "${homes[@]}"; do cat "$home/result" >>"$WORK/results"; done
}

# A table for each figure and number of nodes, with a line for each program.
print_json() {
  local nodes tables=()
  for nodes in 1 3; do
    tables+=("$(json_table "$nodes" 3 VmRSS MiB)" "$(json_table "$nodes" 4 RssAnon MiB)" "$(json_table "$nodes" 5 CPU %)")
  done
  (IFS=, && echo "{\"tables\": [${tables[*]}]}")
}

# json_table NODES COLUMN FIGURE UNIT
json_table() {
  local lines
  lines=$(awk -v nodes="$1" -v column="$2" -v unit="$4" \
    '$2 == nodes { printf "{\"what\": \"%s\", \"unit\": \"%s\", \"values\": [%s]}\n", $1, unit, $column }' "$WORK/results" | paste -sd ,)
  echo "{\"title\": \"$3, nodes: $1\", \"columns\": [\"figure\"], \"lines\": [$lines]}"
}

WORK=''

# The first process of a namespace takes all others with it, and `unshare` ends after them.
clean_up() {
  local pid
  for pid in $(jobs -pr); do pkill -KILL -P "$pid" || true; done
  wait
  rm -rf "$WORK"
}

program() {
  case $1 in
    this) realpath -e "${KUBE_VIP_BIN_DIR:-target/release}/kube-vip" ;;
    released) realpath -e "$(tests/released.sh last)/kube-vip" ;;
    original) tools/program.sh kube-vip ;;
    speaker) tools/program.sh speaker ;;
    *) die "there is no program \"$1\" to compare" ;;
  esac
}

# metallb_crds PROGRAM: the folder with the definitions of MetalLB's resources, if PROGRAM needs them.
metallb_crds() {
  [[ $1 == speaker ]] || return 0
  local version
  version=$(basename "$(dirname "$(program speaker)")")
  echo "$(cd / && go mod download -json "go.universe.tf/metallb@v${version#speaker-}" | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')/config/crd/bases"
}

# inside COUNT NAME NODES: the measurement of one program.
inside() {
  local count=$1 name=$2 nodes=$3 kind=kube_vip number pids=() ticks
  [[ $name != speaker ]] || kind=speaker
  cd "$HOME"
  trap 'touch started' EXIT # the others do not wait for one that has failed
  mkdir run
  mount --bind run /run
  mount -t sysfs sysfs /sys
  make_link
  start_api_server
  write_objects "$count" | kubectl create -f - >objects.log
  for ((number = 1; number <= nodes; number++)); do add_node "$number"; done
  "prepare_$kind" "$count" "$nodes" >>objects.log
  # All at once, as in a new DaemonSet.
  for ((number = 1; number <= nodes; number++)); do
    "start_$kind" "$number" >"n$number.log" 2>&1 &
    pids+=($!)
  done
  await_announcements "$name" "$kind" "$count" "${pids[@]}"
  for ((number = 2; number <= nodes; number++)); do until_true 90 "$name on n$number" takes_part "$name" "n$number"; done
  until_true 600 "the end of the start of $name" logs_nothing
  touch started
  until_true 900 'the other programs' have_all_started
  sleep "$SETTLING"
  ticks=$(processor_ticks "${pids[@]}")
  for _ in 1 2 3; do
    read_memory "${pids[@]}" >>readings
    sleep $((SETTLING / 3))
  done
  all_run "${pids[@]}" || die "$name has ended: $(tail -n 5 n?.log)"
  ticks=$(awk "BEGIN { print $(processor_ticks "${pids[@]}") - $ticks }")
  printf '%-10s %5d %8.1f %8.1f %8.3f\n' "$name" "$nodes" "$(median 1)" "$(median 2)" "$(awk "BEGIN { print $ticks / $SETTLING }")"
}

# await_announcements NAME KIND COUNT PID...
await_announcements() {
  local deadline=$((SECONDS + 300))
  until (($("announced_by_$2") >= $3)); do
    if ! all_run "${@:4}" || ((SECONDS > deadline)); then die "$1 does not announce all Services: $(tail -n 5 n?.log)"; fi
    sleep 1
  done
}

# Until the speakers have met, each takes more than its share. They then give that up and correct their reports, which is no rest.
logs_nothing() {
  local before
  before=$(cat n?.log | wc -c)
  sleep "$QUIET_TIME"
  (($(cat n?.log | wc -c) == before))
}

all_run() {
  local pid
  for pid in "$@"; do [[ -e /proc/$pid/exe ]] || return 1; done
}

# takes_part NAME NODE: whether the process there could take addresses over.
takes_part() {
  case $1 in
    this | released) [[ $("$PROGRAM" status) == *"$2 "* ]] ;;
    original) grep -q 'to acquire leader lease' "$2.log" ;;
    speaker) grep NodeJoin n1.log | grep -F "\"node name\":\"$2\"" >/dev/null ;;
  esac
}

# add_node NUMBER: the first has the network of the API server; the others are at the other end of its link.
add_node() {
  local node=n$1
  echo "{apiVersion: v1, kind: Node, metadata: {name: $node, labels: {kubernetes.io/hostname: $node}}}" | kubectl create -f - >>objects.log
  mark_ready "$node"
  if (($1 == 1)); then
    ip netns attach "$node" $$
    return
  fi
  ip netns add "$node"
  ip link add link segment name eth0 netns "$node" type macvlan mode bridge
  ip -n "$node" link set lo up
  ip -n "$node" link set eth0 arp on up
  ip -n "$node" address add "$(node_address "$1")/${SUBNET#*/}" dev eth0
}

node_address() { echo "198.18.0.1$1"; }

# mark_ready NODE: no controller does it.
mark_ready() {
  kubectl patch node "$1" --subresource=status --type=merge -p '{"status":{"conditions":[{"type":"Ready","status":"True"}]}}' >>objects.log
  kubectl patch node "$1" --type=merge -p '{"spec":{"taints":null}}' >>objects.log
}

# A start keeps the processors busy, so no measurement begins before the last one is over.
have_all_started() {
  local started=(../*/started)
  ((${#started[@]} == TOGETHER))
}

# processor_ticks PID...: of all their threads, in hundredths of a second. /proc/PID/stat has only whole ones, and a minute at rest takes ten.
processor_ticks() {
  local pid
  for pid in "$@"; do cat "/proc/$pid"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.3f", sum / 1e7 }'
}

# read_memory PID...: VmRSS and RssAnon of the largest, in MiB.
read_memory() {
  local pid
  for pid in "$@"; do
    awk '/^VmRSS/ { resident = $2 } /^RssAnon/ { print resident / 1024, $2 / 1024 }' "/proc/$pid/status"
  done | sort -n | tail -n 1
}

# median COLUMN: of the three readings.
median() { cut -d ' ' -f "$1" readings | sort -n | sed -n 2p; }

# Nobody answers at the other end: there, the kernel would answer for every address of this machine.
make_link() {
  ip link set lo up
  ip link add eth0 type veth peer name segment
  ip link set segment arp off up
  ip link set eth0 up
  ip address add "198.18.0.11/${SUBNET#*/}" dev eth0
  ip route add default via 198.18.0.1
}

start_api_server() {
  local key=certs/apiserver.key
  echo 'admin,admin,admin,system:masters' >tokens
  # The original watches without a resourceVersion, which waits until etcd reports its progress.
  "$BED_BIN/etcd" --data-dir etcd --unsafe-no-fsync --logger=zap --log-level=warn --experimental-watch-progress-notify-interval=200ms \
    >etcd.log 2>&1 &
  "$BED_BIN/kube-apiserver" --cert-dir=certs --service-account-key-file=$key --service-account-signing-key-file=$key \
    --token-auth-file=tokens --etcd-servers=http://127.0.0.1:2379 --advertise-address=198.18.0.11 \
    --authorization-mode=RBAC --service-account-issuer=https://kubernetes.default.svc --service-cluster-ip-range=10.96.0.0/12 \
    >apiserver.log 2>&1 &
  until_true 300 'the certificate of the API server' test -s certs/apiserver.crt
  mkdir .kube # where all three programs look, too
  kubectl config set-cluster test --server=https://198.18.0.11:6443 --certificate-authority=certs/apiserver.crt --embed-certs >/dev/null
  kubectl config set-credentials admin --token=admin >/dev/null
  kubectl config set-context test --cluster=test --user=admin >/dev/null
  kubectl config use-context test >/dev/null
  until_true 300 'the API server' is_ready
}

is_ready() { kubectl get --raw /readyz >/dev/null 2>&1; }

kubectl() { "$BED_BIN/kubectl" "$@"; }

# address NUMBER: that of a Service.
address() { echo "198.18.$((1 + $1 / 250)).$((1 + $1 % 250))"; }

write_objects() {
  local i
  for ((i = 0; i < $1; i++)); do
    cat <<OBJECTS
---
apiVersion: v1
kind: Service
metadata: {name: web-$i, annotations: {kube-vip.io/loadbalancerIPs: $(address "$i")}}
spec: {type: LoadBalancer, selector: {app: web-$i}, ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: web-$i-1, labels: {kubernetes.io/service-name: web-$i}}
addressType: IPv4
endpoints: [{addresses: [10.244.11.2], nodeName: n1, conditions: {ready: true, serving: true, terminating: false}}]
ports: [{port: 80, protocol: TCP}]
OBJECTS
  done
}

# Ours and the original each get the variables of the DaemonSet that it prints itself. The name of the node has no value there.
prepare_kube_vip() {
  "$PROGRAM" manifest daemonset --inCluster --services --interface=eth0 --arp --leaderElection |
    awk '$1 == "-" && $2 == "name:" { name = $3 } $1 == "value:" { gsub(/"/, "", $2); print name "=" $2 }' >settings
  grep -q '^svc_enable=true$' settings || die "$PROGRAM has printed no DaemonSet for Services"
}

# start_kube_vip NUMBER
start_kube_vip() {
  local settings
  mapfile -t settings <settings
  exec ip netns exec "n$1" env "${settings[@]}" vip_nodename="n$1" KUBECONFIG="$HOME/.kube/config" "$PROGRAM" manager
}

# A status is written after the address is announced.
announced_by_kube_vip() {
  kubectl get services -o 'jsonpath={range .items[*]}{.status.loadBalancer.ingress[0].ip}{"\n"}{end}' | grep -c . || true
}

# prepare_speaker COUNT NODES: what its controller would do is done here, too: it gives the Services their addresses.
prepare_speaker() {
  local i
  kubectl create namespace metallb-system
  kubectl apply --server-side -f "$METALLB"
  kubectl wait --for=condition=Established crd --all --timeout=60s
  for ((i = 0; i < $1; i++)); do
    echo "{apiVersion: v1, kind: Service, metadata: {name: web-$i}, status: {loadBalancer: {ingress: [{ip: $(address "$i")}]}}}"
    echo ---
  done | kubectl apply --server-side --subresource=status -f -
  kubectl create --namespace metallb-system serviceaccount speaker
  for ((i = 1; i <= $2; i++)); do add_speaker_pod "$i"; done
  kubectl create -f - <<OBJECTS
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: all, namespace: metallb-system}
spec: {addresses: ["$SUBNET"]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: all, namespace: metallb-system}
OBJECTS
  mkdir secret
  head -c 96 /dev/urandom | base64 -w 0 >secret/secretkey
}

# add_speaker_pod NUMBER: the speakers read each other's addresses from their Pods.
add_speaker_pod() {
  kubectl create -f - <<OBJECTS
apiVersion: v1
kind: Pod
metadata: {name: speaker-$1, namespace: metallb-system, labels: {app: metallb, component: speaker}}
spec: {serviceAccountName: speaker, nodeName: n$1, containers: [{name: speaker, image: speaker}]}
OBJECTS
  kubectl patch pod "speaker-$1" --namespace metallb-system --subresource=status --type=merge \
    -p "{\"status\": {\"podIP\": \"$(node_address "$1")\", \"podIPs\": [{\"ip\": \"$(node_address "$1")\"}]}}"
}

# start_speaker NUMBER: with the arguments and variables of config/manifests/metallb-native.yaml.
start_speaker() {
  local host
  host=$(node_address "$1")
  export KUBECONFIG=$HOME/.kube/config
  export METALLB_NAMESPACE=metallb-system METALLB_NODE_NAME=n$1 METALLB_POD_NAME=speaker-$1 METALLB_HOST=$host \
    METALLB_ML_BIND_ADDR=$host METALLB_ML_LABELS=app=metallb,component=speaker METALLB_ML_SECRET_KEY_PATH=$HOME/secret
  exec ip netns exec "n$1" "$PROGRAM" --port=9120 --log-level=info
}

announced_by_speaker() { grep -h '"event":"serviceAnnounced"' n?.log | grep -o '"ips":[^]]*' | sort -u | wc -l; }

if [[ ${1:-} == --inside ]]; then inside "${@:2}"; else main "$@"; fi
