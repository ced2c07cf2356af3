# shellcheck shell=bash
# What the specs need of a cluster, added to a running test cluster of one family (sourced by specs.sh).

# Both families, so that it is the cloud provider that chooses.
POOL=198.18.0.100-198.18.0.199,fd98:18::100-fd98:18::1ff

prepare_cluster() {
  add_outside
  load_images
  sed "s/@DNS@/$(of_family 10.96.0.10 fd96::a)/" tests/e2e/dns.yaml | kubectl apply --filename -
  kubectl apply --kustomize manifests
  [[ ${DSR:-} != true ]] || kubectl --namespace kube-system set env daemonset/kube-vip-ds svc_dsr=true
  kubectl --namespace kube-system create configmap kubevip --from-literal "range-global=$POOL"
  kubectl --namespace kube-system rollout status daemonset,statefulset --timeout=3m
  kubectl --namespace kube-system wait --for=condition=Ready pod/coredns --timeout=3m
}

# The host `outside`, behind the router: a client in the nodes' /16 or /64 is taken for a node. It has no address of the other family,
# and goes with the test cluster.
add_outside() {
  local network length flags=()
  network=$(of_family 198.19.0. fd98:19::) length=$(of_family 24 64)
  [[ $FAMILY == 4 ]] || flags=(nodad)
  add_namespace outside
  ip -n "$PREFIX-router" link add eth1 type veth peer name eth0 netns "$PREFIX-outside"
  ip -n "$PREFIX-router" address add "${network}1/$length" dev eth1 "${flags[@]}"
  ip -n "$PREFIX-router" link set eth1 up
  ip -n "$PREFIX-outside" address add "${network}2/$length" dev eth0 "${flags[@]}"
  ip -n "$PREFIX-outside" link set eth0 up
  ip -n "$PREFIX-outside" route add default via "${network}1"
}

load_images() {
  local BED_IMG=$BED_STATE/e2e
  make_image coredns localhost/coredns:bed "$(tools/program.sh coredns)" /coredns
  make_agnhost
  "$BED" load "$BED_IMG"/*.tar
  rm -r "$BED_IMG"
}

# By the name that the specs ask for, with the programs that they run in it. Its shell is dash: that of busybox would prefer its own nc
# and wget to these.
make_agnhost() {
  local root=$BED_IMG/.agnhost/root program
  local -A programs=([sh]=dash [nc]=nc.openbsd [curl]=curl [busybox]=busybox)
  install -D "$E2E/agnhost" "$root/agnhost"
  install -D tests/e2e/wget.sh "$root/bin/wget"
  install -d -m 1777 "$root/tmp"
  for program in "${!programs[@]}"; do
    install "$(type -P "${programs[$program]}")" "$root/bin/$program"
    is_static "$root/bin/$program" || copy_libraries "$root/bin/$program" "$root"
  done
  link_applets "$root/bin"
  pack_image agnhost "$("$E2E/e2e" -list-images | grep '/e2e-test-images/agnhost:')" /agnhost
}
