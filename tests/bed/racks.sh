# shellcheck shell=bash
# Two racks and a DMZ, made of a running test cluster with the default settings (sourced by bed.sh).
#
#   outside --- router --+------------ br0     198.18.0.0/24    rack a: n1, n2
#                        +- router-b - br-b    198.18.1.0/24    rack b: n3
#                        +- firewall - br-dmz  203.0.113.0/24   eth1 of every node, without an address

ROUTED_HOSTS=(outside router-b firewall)

racks_up() {
  local node
  stands || die 'the test cluster is not up'
  remove_programs
  add_routed_host outside 11
  add_rack_b
  add_dmz
  for node in "${NODES[@]}"; do
    in_namespace "$node" sysctl -qw net.ipv4.conf.all.rp_filter=1
  done
  register_n3 198.18.1.13 fd98:18:1::13
}

# racks_down: also after a racks_up that has stopped half-way. The network is restored even if the API server does not answer.
racks_down() {
  local node host
  remove_programs || say 'cannot remove kube-vip and its cloud provider'
  plug_n3 br0 "$(ipv4 n3)" "$(ipv6 n3)"
  for node in "${NODES[@]}"; do
    remove_link "$node" eth1
    remove_gateway_rules "$node"
    flush_routes "$node" boot
    add_node_routes "$node"
  done
  for host in "${ROUTED_HOSTS[@]}"; do
    # The kernel removes the links of a deleted namespace only later.
    remove_link router "to-$host"
    remove_link lan "p-$host"
    [[ ! -e $(namespace "$host") ]] || ip netns del "$PREFIX-$host"
  done
  remove_link lan br-b
  remove_link lan br-dmz
  flush_routes router boot
  flush_routes router bird
  register_n3 "$(ipv4 n3)" "$(ipv6 n3)"
  admin kubectl label nodes --all rack- dmz-
  admin kubectl -n kube-system delete leases --selector kube-vip.io/subnets
}

# Their pods on n3 would keep connections from an address that is gone. Each test installs the programs that it needs.
remove_programs() {
  admin kubectl -n kube-system delete --ignore-not-found --cascade=foreground --timeout=60s \
    daemonset/kube-vip-ds statefulset/kube-vip-cloud-provider
}

# ip_on HOST LINE...
ip_on() { printf '%s\n' "${@:2}" | ip -n "$PREFIX-$1" -batch -; }

# add_routed_host NAME NUMBER: behind the router, with 198.19.NUMBER.2 and fd98:19:NUMBER::2.
add_routed_host() {
  add_namespace "$1"
  in_namespace "$1" sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0
  ip_on router "link add to-$1 type veth peer name eth0 netns $PREFIX-$1" "link set to-$1 up" \
    "address add 198.19.$2.1/24 dev to-$1" "address add fd98:19:$2::1/64 dev to-$1 nodad"
  ip_on "$1" 'link set eth0 up' "address add 198.19.$2.2/24 dev eth0" "address add fd98:19:$2::2/64 dev eth0 nodad" \
    "route add default via 198.19.$2.1" "route add ::/0 via fd98:19:$2::1"
}

# add_eth1 HOST PORT BRIDGE
add_eth1() {
  ip_on lan "link add $2 type veth peer name eth1 netns $PREFIX-$1" "link set $2 master $3 up"
  ip_on "$1" 'link set eth1 up'
}

add_rack_b() {
  local node number
  add_routed_host router-b 12
  ip_on lan 'link add br-b type bridge' 'link set br-b up'
  add_eth1 router-b p-router-b br-b
  ip_on router-b 'address add 198.18.1.1/24 dev eth1' 'address add fd98:18:1::1/64 dev eth1 nodad'
  ip_on router 'route add 198.18.1.0/24 via 198.19.12.2' 'route add fd98:18:1::/64 via fd98:19:12::2'
  plug_n3 br-b 198.18.1.13 fd98:18:1::13
  ip_on n3 'route add default via 198.18.1.1' 'route add ::/0 via fd98:18:1::1'

  # Pods of different racks reach each other through both routers.
  ip_on router-b 'route add 10.244.13.0/24 via 198.18.1.13' 'route add fd44:0:0:13::/64 via fd98:18:1::13'
  ip_on router 'route add 10.244.13.0/24 via 198.19.12.2' 'route add fd44:0:0:13::/64 via fd98:19:12::2'
  for node in n1 n2; do
    number=${HOSTS[$node]}
    ip_on "$node" 'route del 10.244.13.0/24' 'route del fd44:0:0:13::/64'
    ip_on router "route replace 10.244.$number.0/24 via $(ipv4 "$node")" "route replace fd44:0:0:$number::/64 via $(ipv6 "$node")"
  done
}

add_dmz() {
  local node
  add_routed_host firewall 13
  ip_on lan 'link add br-dmz type bridge' 'link set br-dmz up'
  add_eth1 firewall p-firewall br-dmz
  ip_on firewall 'address add 203.0.113.1/24 dev eth1' 'address add 2001:db8:2::1/64 dev eth1 nodad'
  ip_on router 'route add 203.0.113.0/24 via 198.19.13.2' 'route add 2001:db8:2::/64 via fd98:19:13::2'
  for node in "${NODES[@]}"; do
    add_eth1 "$node" "dmz-$node" br-dmz
  done
  # If the SYN-ACK takes another way, the client's next packet is invalid here.
  in_namespace firewall nft -f - <<'RULES'
table inet firewall {
  chain forward {
    type filter hook forward priority filter; policy drop
    ct state established,related accept
    iifname "eth0" ct state new tcp flags & (syn | ack) == syn accept
  }
}
RULES
}

# plug_n3 BRIDGE IPV4 IPV6: leaves it without routes.
plug_n3() {
  flush_routes n3 boot
  ip -n "$PREFIX-n3" address flush dev eth0 scope global
  ip_on lan "link set p-n3 master $1"
  ip_on n3 "address add $2/24 dev eth0" "address add $3/64 dev eth0 nodad"
}

# register_n3 IPV4 IPV6: gives its Node these addresses.
register_n3() {
  sed -i -E "s/--node-ip=[^ \"]+/--node-ip=$1,$2/" "$BED_STATE/n3/var/lib/kubelet/kubeadm-flags.env"
  restart_on_n3 kubelet
  until_true 60 "n3 to be ready with $1" n3_is_ready_with "$1 $2"
  restart_on_n3 kube-proxy
}

# restart_on_n3 PROGRAM: node.sh starts it again. kube-proxy may have ended by itself, because the address of its Node has changed.
restart_on_n3() { (kill_in n3 "$1" TERM) || true; }

n3_is_ready_with() {
  local fields='{.status.addresses[?(@.type=="InternalIP")].address} {.status.conditions[?(@.type=="Ready")].status}{.spec.taints[*].key}'
  [[ $(admin kubectl get node n3 --output "jsonpath=$fields") == "$1 True" ]]
}

# flush_routes HOST PROTOCOL: on eth0.
flush_routes() {
  ip -n "$PREFIX-$1" -4 route flush dev eth0 proto "$2"
  ip -n "$PREFIX-$1" -6 route flush dev eth0 proto "$2"
}

# remove_link HOST LINK: if it exists.
remove_link() {
  if ip -n "$PREFIX-$1" link show dev "$2" &>/dev/null; then ip_on "$1" "link del $2"; fi
}

# remove_gateway_rules NODE: kube-vip leaves them for its next process (docs/guides/dmz.md).
remove_gateway_rules() {
  local family priority
  for family in -4 -6; do
    for priority in 2118 2119; do
      while ip -n "$PREFIX-$1" "$family" rule del priority "$priority" 2>/dev/null; do :; done
    done
  done
  in_namespace "$1" nft list tables | sed -n '/ kube-vip\.gateway\./s/^/delete /p' | in_namespace "$1" nft -f -
}
