why: >-
  `far` had the address first, and its only pod is on `n4`, which has no kube-vip. So `near` has no owner either.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: far, creationTimestamp: "2020-01-01T00:00:00Z", annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: near, creationTimestamp: "2021-01-01T00:00:00Z", annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - {endpoints: {shop/far: [n4], shop/near: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      statuses: {shop/far: {ingress: [192.0.2.11]}, shop/near: {ingress: [192.0.2.11]}}
      delayedWarnings: {shop/far: {reason: NotAnnounced, mentions: n4}, shop/near: {reason: NotAnnounced, mentions: shop/far}}
      conditions: {shop/far: False NotAnnounced, shop/near: False NotAnnounced}
      notAnnounced: {shop/far: notReady, shop/near: notReady}
