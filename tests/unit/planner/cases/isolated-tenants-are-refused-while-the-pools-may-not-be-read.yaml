why: >-
  Without the right, nothing can be checked.
config: {tenant_isolation: true}
steps:
  - given:
      - {forbidden: [pools]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      warnings: {shop/web: {reason: NotAllowed, mentions: ConfigMap}}
      conditions: {shop/web: False NotAllowed}
      notAnnounced: {shop/web: notAllowed}
