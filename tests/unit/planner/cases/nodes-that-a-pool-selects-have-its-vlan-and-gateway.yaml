why: >-
  A takeover must not wait for an interface or a route, so they depend on the pool alone. The owner says what needs an address
  or a route of the node.
steps:
  - given:
      - {link: {name: eth1}}
      - {kind: Node, metadata: {name: n1, labels: {edge: "true"}}}
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, nodes: [edge=false], interface: eth1, vlan: 200, gateway: 203.0.113.1/24}"}}
    plan:
      vlans: []
      routedToGateway: {}
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, nodes: [edge=true], interface: eth1, vlan: 200, gateway: 203.0.113.1/24}"}}
    plan:
      vlans: [eth1.200]
      routedToGateway: {eth1.200: [203.0.113.96/28]}
  - given:
      - {link: {name: eth1.200}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth1.200: {"default@pool:dmz": [203.0.113.100]}}}
    plan:
      warnings: {shop/web: {reason: ConnectionsNotKept, mentions: no IPv4 address on eth1.200}}
      conditions: {}
      notAnnounced: {}
  - given:
      - {address: {link: eth1.200, address: 203.0.113.11/24, ours: false}}
    plan:
      warnings: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100, kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {owned: {eth1.200: {203.0.113.100: [203.0.113.100]}}}
    plan:
      warnings: {}
  - given:
      - {unusedGateways: [203.0.113.1]}
    plan:
      warnings: {shop/web: {reason: EgressNeedsRoute, mentions: via 203.0.113.1}}
      conditions: {}
      notAnnounced: {}
  - given:
      - {pools: null}
    plan:
      vlans: [eth1.200]
  - given:
      - {pools: {range-global: 192.0.2.10-192.0.2.20}}
    plan:
      vlans: []
      routedToGateway: {}
