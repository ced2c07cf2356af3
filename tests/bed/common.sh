# shellcheck shell=bash disable=SC2034 # the settings are read by the other parts
# Settings and small helpers shared by the parts of the test bed (sourced, never run).

# shellcheck source-path=SCRIPTDIR source=../../packaging/common.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../packaging/common.sh"

BED_CACHE=${KUBE_VIP_BED_CACHE:-$USER_CACHE/kube-vip-bed}
# Several beds may stand at once: all but the first have a name.
BED_NAME=${BED_NAME:-}
[[ $BED_NAME =~ ^[a-z0-9]{0,4}$ ]] || {
  echo "bed: BED_NAME has up to four letters and digits, not \"$BED_NAME\"" >&2
  exit 2
}
BED_STATE=${KUBE_VIP_BED_STATE:-/var/tmp/kube-vip-bed}$BED_NAME

# The newest that conda-forge has. A running test cluster goes on with the version that it was started with.
KUBERNETES=${KUBERNETES_VERSION:-1.34.3}
KUBERNETES=${KUBERNETES#v}
[[ $KUBERNETES != oldest ]] || KUBERNETES=1.24.3 # that is supported
[[ $KUBERNETES != newest ]] || KUBERNETES=1.37.2
[[ $KUBERNETES =~ ^1\.[0-9]+\.[0-9]+$ ]] || {
  echo "bed: KUBERNETES_VERSION has three numbers, such as 1.34.3, or is oldest or newest, not \"$KUBERNETES\"" >&2
  exit 2
}
WANTED_KUBERNETES=$KUBERNETES
[[ ! -e $BED_STATE/up || ! -e $BED_STATE/kubernetes ]] || KUBERNETES=$(<"$BED_STATE/kubernetes")
BED_VERSIONS=$BED_CACHE/kubernetes-$KUBERNETES
BED_BIN=$BED_VERSIONS/bin
BED_IMG=$BED_VERSIONS/img

# One control plane and two workers, or three control planes behind a VIP and a node that nobody has joined yet.
CONTROL_PLANES=${BED_CONTROL_PLANES:-1}
[[ ! -e $BED_STATE/up ]] || CONTROL_PLANES=$(<"$BED_STATE/control-planes") # a running test cluster is what it is
# Three control planes whose kube-vip are raft peers with a load balancer, and know nothing of the cluster.
PEERS=${BED_PEERS:-}
[[ ! -e $BED_STATE/up ]] || PEERS=$(cat "$BED_STATE/peers" 2>/dev/null || true)
# 4 or 6: nodes, pods and Services have addresses of this family alone. Otherwise they have both, IPv4 first.
FAMILY=${BED_FAMILY:-}
[[ ! -e $BED_STATE/up ]] || FAMILY=$(cat "$BED_STATE/family" 2>/dev/null || true)
# The mode of kube-proxy: nftables, iptables or none.
PROXY=${BED_PROXY:-nftables}
[[ ! -e $BED_STATE/up ]] || PROXY=$(cat "$BED_STATE/proxy" 2>/dev/null || echo nftables)
# How pods of different nodes reach each other: routed, or by flannel or cilium over VXLAN.
NETWORK=${BED_NETWORK:-routed}
[[ ! -e $BED_STATE/up ]] || NETWORK=$(cat "$BED_STATE/network" 2>/dev/null || echo routed)

# Every network namespace, and the one cgroup, that the test cluster makes starts with this: nothing else is ever touched.
PREFIX=kvb$BED_NAME
# What the first bed changed on the machine and the last one puts back. It is forgotten at a restart, as the changes are.
BED_CHANGES=/run/kube-vip-bed

# one_at_a_time NAME: waits until no other bed.sh is inside the same section. The lock is fd 9, which everything that is
# started to run beside the script has to close: it would hold the lock too.
HELD=''

one_at_a_time() {
  [[ $HELD != "$1" ]] || return 0
  mkdir -p "$BED_CACHE"
  exec 9>"$BED_CACHE/$1.lock"
  if ! flock --nonblock 9; then
    say "another bed.sh is at \"$1\"; waiting for it"
    flock 9
  fi
  HELD=$1
}

next_one() {
  exec 9>&-
  HELD=''
}

# until_true SECONDS WHAT COMMAND...: polls a condition that nothing reports by itself.
until_true() {
  local limit=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    ((SECONDS < limit)) || die "waited in vain for $what"
    sleep 0.1
  done
}
