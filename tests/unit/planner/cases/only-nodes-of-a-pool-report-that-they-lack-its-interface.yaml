why: >-
  Most nodes have no cable to the DMZ, and nothing is wrong with them. With "auto" the subnet says which nodes have one, and
  the default interface never stands in.
steps:
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth1, nodes: [zone=edge]}"}}
      - {kind: Node, metadata: {name: n1}}
      - {kind: Node, metadata: {name: n2, labels: {zone: edge}}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2]}}
    plan:
      vips: {eth0: {default: []}}
      problems: []
  - given:
      - {kind: Node, metadata: {name: n1, labels: {zone: edge}}}
    plan:
      problems: [no interface for pool dmz]
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: auto}"}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      problems: []
      delayedWarnings: {shop/web: {mentions: an interface in the subnet of the address}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
  - given:
      - {link: {name: eth2}}
      - {address: {link: eth2, address: 203.0.113.5/24}}
    plan:
      vips: {eth0: {default: []}, eth2: {"default@pool:dmz@203.0.113.0/24": [203.0.113.100]}}
