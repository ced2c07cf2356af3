#!/usr/bin/env bash
# bonds.sh PROGRAM [ARGUMENT...]: runs tests or a benchmark in the virtual machine of vm.sh, whose kernel has bonds and VLANs, with the
# kube-vip of KUBE_VIP_BIN_DIR. Idle time is skipped.
set -euo pipefail
HERE=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

# run_in_guest FOLDER ARGUMENT...: the clock also jumps ahead while the guest waits for a file of the host. So programs and modules are
# read before any timeout runs.
run_in_guest() {
  local tool
  export KUBE_VIP_BIN_DIR=/run/programs
  cp -r "$1" "$KUBE_VIP_BIN_DIR"
  modprobe bonding max_bonds=0
  modprobe --all 8021q bridge veth nf_conntrack_netlink nft_chain_nat nft_counter nft_ct nft_nat
  for tool in ip keepalived mount nice nsenter setpriv sysctl tcpdump unshare; do
    env "$tool" --help &>/dev/null || true
  done
  exec "$KUBE_VIP_BIN_DIR/program" "${@:2}"
}

[[ $1 != --in-guest ]] || run_in_guest "${@:2}"

# Cargo puts tests one folder below the programs.
BUILT=$(dirname "$1")
BUILT=${BUILT%/deps}
# The guest has a /tmp of its own.
mkdir -p "$HERE/../../target"
WORK=$(mktemp -d "$HERE/../../target/bonds.XXXXXX")
trap 'rm -rf "$WORK"' EXIT
strip -o "$WORK/program" "$1"
strip -o "$WORK/probe" "$BUILT/probe"
cp "$KUBE_VIP_BIN_DIR/kube-vip" "$WORK"
SKIP_IDLE=1 "$HERE/vm.sh" "$HERE/bonds.sh" --in-guest "$WORK" "${@:2}"
