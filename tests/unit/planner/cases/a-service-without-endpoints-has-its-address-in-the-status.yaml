why: >-
  Whoever waits for the address before starting pods would wait for ever. Nothing is announced, and an Event says why.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: local, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
    plan:
      statuses: {}
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {shop/web: {ingress: [192.0.2.10], node: null}, shop/local: {ingress: [192.0.2.11], node: null}}
      delayedWarnings: {shop/web: {reason: NoEndpoints}, shop/local: {reason: NoEndpoints}}
      conditions: {shop/local: False NoEndpoints, shop/web: False NoEndpoints}
      notAnnounced: {shop/local: noEndpoints, shop/web: noEndpoints}
