# shellcheck shell=bash
# Three control planes behind a VIP, made as the documents tell users to do it (sourced by bed.sh).

VIP_IMAGE_TAR=${KUBE_VIP_IMAGES:-$HERE/../../target/test/images}/kube-vip.tar

start_control_planes() {
  local node
  [[ -r $VIP_IMAGE_TAR ]] || die "no image of kube-vip in $VIP_IMAGE_TAR: run \"tests/build.sh images\""
  load "$VIP_IMAGE_TAR"
  write_manifest n1
  say "n1: kubeadm init --control-plane-endpoint $(endpoint) --upload-certs"
  init n1 --upload-certs
  for node in "${MEMBERS[@]:1}"; do
    write_manifest "$node"
    join_control_plane "$node"
  done
}

# write_manifest NODE [FLAG...]: kube-vip's static pod.
write_manifest() {
  local node=$1 new
  shift
  if (($# == 0)) && [[ -n $PEERS ]]; then
    write_peer "$node"
    return
  fi
  (($# > 0)) || set -- --interface eth0 --address "$VIP4,$VIP6_NAME" --controlplane --arp --leaderElection ${BED_SERVICES:+--services}
  say "$node: kube-vip manifest pod $* > /etc/kubernetes/manifests/kube-vip.yaml"
  new=$(put_aside "$node" kube-vip)
  kube_vip "$node" manifest pod "$@" >"$new" || die "kube-vip printed no manifest on $node"
  cmp -s "$new" "$(static_pod "$node" kube-vip)" || end_static_pod "$node"
  mv "$new" "$(static_pod "$node" kube-vip)"
}

# end_static_pod NODE: a kubelet that finds a new manifest while the old pod still runs tries again only after 10 to 15 s.
end_static_pod() {
  local log
  [[ -e $(static_pod "$1" kube-vip) ]] || return 0
  rm "$(static_pod "$1" kube-vip)"
  # The name of a pod's log folder ends with its UID.
  for log in "$BED_STATE/$1/var/log/pods/kube-system_kube-vip-$1_"*; do
    until_true 60 "the end of kube-vip on $1" test ! -e "$BED_STATE/$1/var/lib/kubelet/pods/${log##*_}"
  done
}

# write_peer NODE: the configuration file and the static pod of a raft peer. The last one has the manifest of kube-vip 0.1.
write_peer() {
  local node=$1 other peers='' backends='' is_leader=false new
  [[ $node != n1 ]] || is_leader=true
  for other in "${MEMBERS[@]}"; do
    [[ $other == "$node" ]] || peers+="${peers:+, }{id: $other, address: $(ipv4 "$other"), port: 10000}"
    backends+="${backends:+, }{port: 6443, address: $(ipv4 "$other")}"
  done
  render peer.yaml "$node" | sed "s/@PEERS@/$peers/; s/@BACKENDS@/$backends/; s/@IS_LEADER@/$is_leader/" |
    in_node "$node" sh -c 'mkdir -p /etc/kube-vip && cat >/etc/kube-vip/config.yaml'
  say "$node: /kube-vip sample manifest > /etc/kubernetes/manifests/kube-vip.yaml"
  new=$(put_aside "$node" kube-vip)
  if [[ $node == "${MEMBERS[-1]}" ]]; then
    sed "s#@IMAGE@#$(image_of "$node")#" "$HERE/config/first-static-pod.yaml" >"$new"
  else
    # Twice, as `docker run IMAGE /kube-vip sample manifest` gives it to the entrypoint.
    kube_vip "$node" /kube-vip sample manifest >"$new" || die "kube-vip printed no manifest on $node"
  fi
  mv "$new" "$(static_pod "$node" kube-vip)"
}

image_of() { in_node "$1" ctr --namespace k8s.io images list --quiet 2>/dev/null | grep /kube-vip: | head -n 1; }

# kube_vip NODE ARGUMENT...: kube-vip run once from its image, as on a node where nothing else is installed.
kube_vip() {
  local node=$1 image
  shift
  image=$(image_of "$node")
  # ctr warns of what containerd will not do any more some day
  in_node "$node" ctr --namespace k8s.io run --rm --net-host "$image" "vip-$$" /kube-vip "$@" 2> >(grep -v DEPRECATION >&2)
}

join_control_plane() {
  say "$1: kubeadm join $(endpoint) --control-plane --certificate-key ..."
  join "$1" join-control-plane
  say "$1 is a control plane"
}

# init_other_cluster NODE ENDPOINT
init_other_cluster() {
  local config=$BED_STATE/$1/other-cluster.yaml
  render kubeadm.yaml "$1" | sed "s/^controlPlaneEndpoint:.*/controlPlaneEndpoint: $2:6443/" >"$config"
  kubeadm_on "$1" init --config "$config" --skip-phases=addon,show-join-command
}

join_worker() {
  join "$1" join
  say "$1 is a worker"
}

# The node's name stays in the cluster until somebody deletes it.
reset_node() {
  kubeadm_on "$1" reset --force
  rm -f "$BED_STATE/$1/etc/kubernetes/kube-proxy.conf"
  in_node "$1" pkill kube-proxy || true
  say "$1 is bare again"
}

# wipe_node NODE: switches it off without a word to the cluster. A new machine of the same name takes its place.
wipe_node() {
  cable "$1" down
  crash_node "$1"
  in_node "$1" sh -c 'rm -f /etc/kubernetes/*.conf /etc/kubernetes/manifests/*; rm -rf /var/lib/etcd/*'
  in_node "$1" ip -4 address flush dev eth0 dynamic
  in_node "$1" nft list tables | sed -nE 's/^table (\S+ kube-.*)/delete table \1/p' | in_node "$1" nft -f -
  in_node "$1" conntrack --flush 2>/dev/null
  boot_node "$1"
  until_true 60 "containerd on $1" in_node "$1" ctr version &>/dev/null
  reset_node "$1"
  cable "$1" up
}

# ask_etcd NODE PATH JSON: etcd's own gateway for JSON needs no etcdctl.
ask_etcd() {
  local pki=/etc/kubernetes/pki/etcd
  in_node "$1" curl --silent --show-error --fail --max-time 5 --cacert $pki/ca.crt --cert $pki/server.crt \
    --key $pki/server.key --data "$3" "https://127.0.0.1:2379/v3/$2" && echo
}

# members: what `etcdctl member list` shows.
members() {
  local node
  for node in "${NODES[@]}"; do
    [[ -e $(static_pod "$node" etcd) ]] || continue
    ask_etcd "$node" cluster/member/list '{}' | tr '{' '\n' | sed -n 's/.*"name":"\([^"]*\)".*"clientURLs":\["\([^"]*\)".*/\1 \2/p'
    return
  done
  die 'no node runs etcd'
}

# leave_etcd NODE: another member removes it, as Cluster API does. Its data stays, so it cannot start again.
leave_etcd() {
  local id other
  id=$(ask_etcd "$1" cluster/member/list '{}' | sed 's/.*"member_id":"\([0-9]*\)".*/\1/')
  other=$(members | awk -v node="$1" '$1 != node { other = $1 } END { print other }')
  ask_etcd "$other" cluster/member/remove "{\"ID\": \"$id\"}" >/dev/null
}

# upgrade NODE: another image in the manifest of the static pod; the same one by another name.
upgrade() {
  local manifest image other
  manifest=$(static_pod "$1" kube-vip)
  image=$(sed -n 's/^ *image: "\{0,1\}\([^"]*\)"\{0,1\}$/\1/p' "$manifest")
  case $image in
    *-again) other=${image%-again} ;;
    *) other=$image-again ;;
  esac
  in_node "$1" ctr --namespace k8s.io images tag --force "$image" "$other" >/dev/null
  sed "s#$image#$other#" "$manifest" >"$(put_aside "$1" kube-vip)"
  mv "$(put_aside "$1" kube-vip)" "$manifest"
}
