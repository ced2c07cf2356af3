why: >-
  Finalizers may keep the Service for a while, but its address must be free before another Service
  gets it.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}
          deletionTimestamp: 2026-01-01T00:00:00Z
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: []}}
