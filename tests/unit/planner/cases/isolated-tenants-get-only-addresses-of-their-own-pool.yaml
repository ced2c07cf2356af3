why: >-
  Writing the annotation oneself does not help.
config: {tenant_isolation: true}
steps:
  - given:
      - {pools: {cidr-shop: 192.0.2.8/29, cidr-lab: 192.0.2.16/29}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: lab, name: leased, annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], lab/app: [n1], lab/leased: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      dhcp: {}
      warnings: {lab/app: {reason: NotAllowed, mentions: 192.0.2.11}, lab/leased: {reason: NotAllowed, mentions: allow-features-lab}}
      conditions: {lab/app: False NotAllowed, lab/leased: False NotAllowed}
      notAnnounced: {lab/app: notAllowed, lab/leased: notAllowed}
