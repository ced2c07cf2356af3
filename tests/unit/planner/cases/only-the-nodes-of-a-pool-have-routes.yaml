why: >-
  This node keeps its route although n2 is healthier, because n2 is no candidate. Without its label it has no route (step 2).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, nodes: [rack=a]}"}}
      - {kind: Node, metadata: {name: n1, labels: {rack: a}}}
      - {kind: Node, metadata: {name: n2, labels: {rack: b}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2]}}
      - {healthierNodes: {eth0: [n2]}}
    plan:
      routes: {192.0.2.10/32: {}}
      draining: []
  - given:
      - {kind: Node, metadata: {name: n1, labels: {rack: b}}}
    plan:
      routes: {}
