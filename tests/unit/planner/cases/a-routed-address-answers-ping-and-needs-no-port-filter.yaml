why: >-
  An address that is announced by BGP is on no interface, so no port of the node is open there. The node
  answers ping at those that it has a route to, and at none whose pods are elsewhere or missing. Source
  ranges hold on every node.
config: {vip_arp: false, bgp_enable: true, bgp_routerid: 192.0.2.1, bgp_peers: "192.0.2.254:65000"}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: here, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.1,2001:db8:5::1"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: elsewhere, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.2}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}], loadBalancerSourceRanges: [10.0.0.0/8]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.2}]}}
      - kind: Service
        metadata: {namespace: shop, name: idle, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.3}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.3}]}}
      - {endpoints: {shop/here: [n1], shop/elsewhere: [n2]}}
    plan:
      answersPing: [198.51.100.1, 2001:db8:5::1]
      openPorts: {}
      restrictedPorts: {198.51.100.2: {80/TCP: [10.0.0.0/8]}}
