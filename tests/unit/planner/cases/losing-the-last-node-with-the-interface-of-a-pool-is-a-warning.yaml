why: >-
  Only n2 has eth1. When its hellos end, the Service does not change, and no other node takes the address over.
steps:
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth1}"}}
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {kind: Node, metadata: {name: n1}}
      - {kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100, kube-vip.io/vipHost: n2}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 203.0.113.100}]}}
      - {endpoints: {shop/web: [n3]}}
      - {owned: {eth0: {default: []}}}
    plan:
      delayedWarnings: {}
  - given:
      - {heard: [n3]}
    plan:
      delayedWarnings: {shop/web: {mentions: no node of the pool dmz is known to have the interface eth1}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: interface}
