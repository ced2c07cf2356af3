why: >-
  The first two peers are in subnets of eth1, so its addresses are the next hops for the address
  family that the session does not use. The third peer is unnumbered, so IPv4 has an IPv6 next hop.
  The fourth has configured next hops, of which the session needs only that of IPv6.
config:
  bgp_enable: true
  bgp_peers: "203.0.113.254:65001,[2001:db8:2::254]:65001,unnumbered:eth1,192.0.2.254:65001:::179:mpbgp_nexthop=fixed;mpbgp_ipv4=192.0.2.1;mpbgp_ipv6=[2001:db8::1]"
  bgp_routerinterface: eth1
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: eth1}}
      - {address: {link: eth1, address: fe80::1/64}}
      - {address: {link: eth1, address: 203.0.113.1/24}}
      - {address: {link: eth1, address: 2001:db8:2::1/64}}
      - {address: {link: eth0, address: 2001:db8:1::1/64}}
    plan:
      peers:
        203.0.113.254: {routerID: 203.0.113.1, families: [IPv4, IPv6], nextHops: [2001:db8:2::1]}
        2001:db8:2::254: {routerID: 203.0.113.1, families: [IPv4, IPv6], nextHops: [203.0.113.1]}
        eth1: {routerID: 203.0.113.1, families: [IPv4, IPv6], nextHops: []}
        192.0.2.254: {routerID: 203.0.113.1, families: [IPv4, IPv6], nextHops: [2001:db8::1]}
