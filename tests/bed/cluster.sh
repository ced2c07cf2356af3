# shellcheck shell=bash
# The whole bed: up, down, and whether it stands (sourced by bed.sh).

up() {
  [[ $EUID == 0 ]] || die 'the test cluster makes network namespaces and mounts: it needs root'
  [[ $CONTROL_PLANES == [13] ]] || die "BED_CONTROL_PLANES is 1 or 3, not $CONTROL_PLANES"
  [[ -z $PEERS || $CONTROL_PLANES == 3 ]] || die 'BED_PEERS needs BED_CONTROL_PLANES=3'
  [[ $FAMILY =~ ^[46]?$ ]] || die "BED_FAMILY is 4 or 6, not $FAMILY"
  [[ -z $FAMILY || $CONTROL_PLANES == 1 ]] || die 'BED_FAMILY needs one control plane'
  [[ $PROXY =~ ^(nf|ip)tables$ || $PROXY$NETWORK == nonecilium ]] || die "BED_PROXY is nftables or iptables, or none with Cilium; not $PROXY"
  [[ $NETWORK == routed || $NETWORK$FAMILY$CONTROL_PLANES =~ ^(flannel|cilium)1$ ]] ||
    die "BED_NETWORK is routed, or flannel or cilium with both families and one control plane; not $NETWORK"
  interruptibly need
  build
  one_at_a_time bed
  if stands; then
    [[ $CONTROL_PLANES == "${BED_CONTROL_PLANES:-1}" ]] ||
      die "a test cluster is up whose number of control planes is $CONTROL_PLANES; \"$0 down\" removes it"
    [[ $PEERS == "${BED_PEERS:-}" ]] || die "a test cluster is up with another BED_PEERS; \"$0 down\" removes it"
    [[ $FAMILY == "${BED_FAMILY:-}" ]] || die "a test cluster is up with another BED_FAMILY; \"$0 down\" removes it"
    [[ $PROXY$NETWORK == "${BED_PROXY:-nftables}${BED_NETWORK:-routed}" ]] ||
      die "a test cluster is up with another BED_PROXY or BED_NETWORK; \"$0 down\" removes it"
    [[ $KUBERNETES == "$WANTED_KUBERNETES" ]] || die "a test cluster is up with Kubernetes $KUBERNETES; \"$0 down\" removes it"
    is_healthy || die "a test cluster is up, but does not answer; \"$0 down\" removes it"
    say 'the test cluster is up already'
    next_one
    return 0
  fi
  refuse_foreign
  remove_all
  # shellcheck disable=SC2034 # read by bed.sh
  MADE=yes
  interruptibly start_bed
  next_one
}

start_bed() {
  local node
  mkdir -p "$BED_STATE" "$BED_CHANGES"
  echo "$CONTROL_PLANES" >"$BED_STATE/control-planes"
  echo "$PEERS" >"$BED_STATE/peers"
  echo "$FAMILY" >"$BED_STATE/family"
  echo "$PROXY" >"$BED_STATE/proxy"
  echo "$NETWORK" >"$BED_STATE/network"
  echo "$KUBERNETES" >"$BED_STATE/kubernetes"
  raise_limits
  make_segment
  for node in "${NODES[@]}"; do start_node "$node"; done
  for node in "${NODES[@]}"; do until_true 60 "containerd on $node" node_is_up "$node"; done
  say 'nodes are up'
  if [[ $CONTROL_PLANES == 1 ]]; then
    init n1
    join_workers
  else
    start_control_planes
  fi
  wait_for_cluster
  [[ $NETWORK == routed ]] || "start_$NETWORK"
  touch "$BED_STATE/up"
  say 'the test cluster is up'
}

# init NODE OPTION...: the first control plane of a cluster.
init() {
  local node=$1 skipped=addon
  shift
  ! is_old_kubeadm || skipped+=,preflight # which needs crictl
  kubeadm_on "$node" init --config "$BED_STATE/$node/kubeadm.yaml" "--skip-phases=$skipped" "$@"
  # Nodes alone know the name.
  sed "s/$VIP4_NAME/$VIP4/" "$BED_STATE/$node/etc/kubernetes/admin.conf" >"$BED_STATE/kubeconfig"
  chmod 600 "$BED_STATE/kubeconfig"
  in_node "$node" kubeadm kubeconfig user --config "$BED_STATE/$node/kubeadm.yaml" --client-name system:kube-proxy \
    >"$BED_STATE/kube-proxy.conf" 2>>"$BED_STATE/$node/kubeadm.log"
  start_kube_proxy "$node"
  say "control plane is up on $node"
}

# join NODE CONFIGURATION: `join` for a worker, `join-control-plane` for one more control plane.
join() {
  kubeadm_on "$1" join --config "$BED_STATE/$1/$2.yaml"
  start_kube_proxy "$1"
}

# node.sh starts it as soon as it has credentials.
start_kube_proxy() { [[ $PROXY == none ]] || cp "$BED_STATE/kube-proxy.conf" "$BED_STATE/$1/etc/kubernetes/"; }

join_workers() {
  local node jobs=()
  for node in "${NODES[@]:1}"; do
    join "$node" join &
    jobs+=($!)
  done
  for node in "${jobs[@]}"; do wait "$node"; done
  say 'workers have joined'
}

kubeadm_on() {
  local node=$1 log=$BED_STATE/$1/kubeadm.log
  shift
  in_node "$node" kubeadm "$@" --ignore-preflight-errors=all >"$log" 2>&1 </dev/null && return
  tail -n 30 "$log" >&2
  die "kubeadm $1 failed on $node; logs are in $BED_STATE/$node"
}

wait_for_cluster() {
  local node
  admin kubectl wait --for=condition=Ready node "${MEMBERS[@]}" --timeout=60s >/dev/null
  until_true 60 'the default ServiceAccount' has_service_account
  say 'nodes are ready'
  for node in "${MEMBERS[@]}"; do
    [[ $PROXY == none ]] || until_true 60 "kube-proxy on $node" kube_proxy_is_synced "$node"
  done
}

has_service_account() { admin kubectl get serviceaccount/default &>/dev/null; }

# kube-proxy answers 200 once its rules stand. (Not with wget: a static busybox's may crash on the machine's resolver.)
kube_proxy_is_synced() {
  # shellcheck disable=SC2016 # for the inner shell
  in_namespace "$1" bash -c 'exec 3<>/dev/tcp/127.0.0.1/10256 && printf "GET /healthz HTTP/1.0\r\n\r\n" >&3 &&
    grep -q "^HTTP/1.. 200" <&3' 2>/dev/null
}

# admin COMMAND...: what a person at a desk beside the cluster would run.
admin() { in_namespace admin env "${BED_ENV[@]}" "$@"; }

stands() { [[ -e $BED_STATE/up ]] && init_of n1 >/dev/null; }

is_healthy() {
  local node
  for node in "${NODES[@]}"; do
    init_of "$node" >/dev/null || return 1
  done
  admin kubectl wait --for=condition=Ready node "${MEMBERS[@]}" --timeout=5s >/dev/null 2>&1
}

# Something that carries the test cluster's names without being in its books belongs to another: hands off.
refuse_foreign() {
  local foreign
  foreign=$(foreign_namespaces; foreign_cgroups)
  [[ -z $foreign ]] ||
    die "made by somebody else, and not touched: ${foreign//$'\n'/ } (a test cluster with another state folder?)"
}

down() {
  if [[ ! -d $BED_STATE ]]; then
    say 'there is no test cluster'
    return 0
  fi
  [[ $EUID == 0 ]] || die 'only root can remove the test cluster'
  one_at_a_time bed
  remove_all
  next_one
  say 'the test cluster is gone'
}

# Nothing here minds what an interrupted start has not made yet.
remove_all() {
  [[ -d $BED_STATE ]] || return 0
  # KUBE_VIP_BED_STATE may name a folder with the files of others.
  [[ -e $BED_STATE/control-planes || -z $(ls -A "$BED_STATE") || -z ${KUBE_VIP_BED_STATE:-} ]] ||
    die "$BED_STATE is not the folder of a test cluster, and is not removed; set KUBE_VIP_BED_STATE to a new one"
  rm -f "$BED_STATE/up"
  stop_nodes
  remove_segment
  put_machine_back
  rm -rf --one-file-system "$BED_STATE"
}

status() {
  if ! stands; then
    if [[ -d $BED_STATE ]]; then echo 'bed: not up (leftovers; "up" clears them)'; else echo 'bed: not up'; fi
    return 1
  fi
  echo "bed: up, state in $BED_STATE"
  admin kubectl get nodes --output wide
}
