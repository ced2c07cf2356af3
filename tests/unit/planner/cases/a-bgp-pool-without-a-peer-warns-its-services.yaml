why: >-
  Nobody learns of the address while there is no peer (step 1), or not the one that the pool names (step 2). The new key alone
  ends the warning (step 3). Its route drains like any other when a healthier node serves the Service (step 4).
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {owned: {eth0: {default: []}}}
      - pools:
          pool-public: "{addresses: 192.0.2.0/28, announce: bgp}"
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      peers: {}
      warnings: {shop/web: {reason: NoBGPPeer, mentions: there is no peer}}
      conditions: {shop/web: True NoBGPPeer}
      notAnnounced: {}
  - given:
      - pools:
          pool-public: "{addresses: 192.0.2.0/28, announce: bgp, peers: [tor]}"
    plan:
      warnings: {shop/web: {reason: NoBGPPeer, mentions: peer-tor}}
      conditions: {shop/web: True NoBGPPeer}
      notAnnounced: {}
  - given:
      - pools:
          pool-public: "{addresses: 192.0.2.0/28, announce: bgp, peers: [tor]}"
          peer-tor: "{address: 198.51.100.254, as: 65001}"
    plan:
      warnings: {}
      routes: {}
      peerRoutes: {198.51.100.254: {192.0.2.10/32: {}}}
  - given: [{healthierNodes: {eth0: [n2]}}]
    seconds: 3
    plan:
      peerRoutes: {198.51.100.254: {}}
