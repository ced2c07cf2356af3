why: >-
  Nodes check most pools only if tenants are isolated. The annotation withholds only the addresses in it, and only from its own Service.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/refused-addresses: 192.0.2.12}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/refused-addresses: "192.0.2.10,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], lab/app: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      warnings: {lab/app: {reason: NotAllowed, mentions: has refused 192.0.2.11}}
      conditions: {lab/app: False NotAllowed}
      notAnnounced: {lab/app: notAllowed}
