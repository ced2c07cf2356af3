# shellcheck shell=bash
# Flannel over VXLAN, on every node (sourced by bed.sh). Pods are on a bridge, as its CNI plugin would arrange it.

start_flannel() {
  local node program
  program=$("$HERE/../../tools/program.sh" flannel)
  cp "$program" "$BED_STATE/flannel"
  cat >"$BED_STATE/flannel.json" <<'CONFIG'
{"Network": "10.244.0.0/16", "EnableIPv6": true, "IPv6Network": "fd44::/48", "Backend": {"Type": "vxlan"}}
CONFIG
  for node in "${NODES[@]}"; do
    give_pod_networks "$node"
    in_node "$node" env NODE_NAME="$node" setsid --fork "$BED_STATE/flannel" --kube-subnet-mgr --ip-masq --iface eth0 \
      --kubeconfig-file "$BED_STATE/kubeconfig" --net-config-path "$BED_STATE/flannel.json" >"$BED_STATE/$node/flannel.log" 2>&1
  done
  for node in "${NODES[@]}"; do until_true 60 "routes of Flannel on $node" has_flannel_routes "$node"; done
  say 'Flannel is up'
}

has_flannel_routes() { (($(ip -n "$PREFIX-$1" route 2>/dev/null | grep -c 'via.*dev flannel') == ${#NODES[@]} - 1)); }
