why: >-
  This node has the interface of the pool, and the owner has not written its name. During a migration it leaves the address to MetalLB's speaker.
steps:
  - given:
      - {pools: {pool-lan: "{addresses: 192.0.2.96/28, interface: eth0}"}}
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {kind: Node, metadata: {name: n1}}
      - {kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.100}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.100}]}}
      - {endpoints: {shop/web: [n2]}}
      - {owned: {eth0: {default: []}}}
    plan:
      delayedWarnings: {shop/web: {mentions: "another program on a node, such as MetalLB's speaker"}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
