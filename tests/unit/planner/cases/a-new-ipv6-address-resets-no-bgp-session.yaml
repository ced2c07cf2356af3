why: >-
  Any change of a peer resets its session. The first IPv6 address changes nothing (step 2) until there is
  an IPv6 route to announce (step 3). The next hop then stays, although a lower address is added (step 4).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
    plan:
      peers: {198.51.100.254: {families: [IPv4], nextHops: []}}
  - given:
      - {address: {link: eth0, address: 2001:db8:1::5/64}}
    plan:
      peers: {198.51.100.254: {families: [IPv4], nextHops: []}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8::10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      peers: {198.51.100.254: {families: [IPv4, IPv6], nextHops: [2001:db8:1::5]}}
  - given:
      - {address: {link: eth0, address: 2001:db8:1::1/64}}
    plan:
      peers: {198.51.100.254: {families: [IPv4, IPv6], nextHops: [2001:db8:1::5]}}
