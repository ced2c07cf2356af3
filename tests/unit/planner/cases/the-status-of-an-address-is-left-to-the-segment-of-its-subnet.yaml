why: >-
  Each segment has an owner of the default group. This one cannot probe the address of `idle`, would write the broadcast
  address again that the other one removes, and does not hear the owner of `web`. A common second network changes nothing
  (step 2). If both subnets are on one segment, there is no other owner.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - subnets:
          nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24, n4: 198.51.100.0/24}
      - {heard: [n2]}
      - kind: Service
        metadata: {namespace: shop, name: idle, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: broadcast, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.255}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.11, kube-vip.io/vipHost: n3}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.11}]}}
      - {endpoints: {shop/web: [n3]}}
      - {owned: {eth0: {default: []}}}
    plan:
      statuses: {}
      warnings: {shop/broadcast: {reason: AddressTaken, mentions: broadcast}}
      delayedWarnings: {shop/idle: {reason: NoEndpoints}}
      conditions: {shop/broadcast: False AddressTaken, shop/idle: False NoEndpoints}
      notAnnounced: {shop/broadcast: addressTaken, shop/idle: noEndpoints}
  - given:
      - {heardOn: {n2: [eth0, eth1], n3: [eth1], n4: [eth1]}}
    plan:
      statuses: {}
  - given:
      - {heard: [n2, n3, n4]}
    plan:
      statuses: {shop/idle: {ingress: [198.51.100.10]}}
