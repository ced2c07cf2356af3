why: >-
  Both are normal for a moment. `n4` has the only pod, and no kube-vip.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: new}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/new: [n1], shop/far: [n4]}}
      - {owned: {eth0: {default: []}}}
    plan:
      warnings: {}
      statuses: {shop/far: {ingress: [192.0.2.11]}}
      delayedWarnings: {shop/new: {reason: NoAddress, mentions: kube-vip-cloud-provider}, shop/far: {reason: NotAnnounced, mentions: n4}}
      conditions: {shop/far: False NotAnnounced, shop/new: False NoAddress}
      notAnnounced: {shop/far: notReady, shop/new: noAddress}
