why: >-
  The pool is found by the address, whatever a tenant writes. Labels take no announced address away. MetalLB gives out addresses ending in .0.
config: {tenant_isolation: true}
steps:
  - given:
      - pools:
          cidr-global: 192.0.2.0/24,198.51.100.0/24
          pool-dmz: "{addresses: 192.0.2.8/29, namespaces: [shop], services: [tier=public]}"
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {tier: public}, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: old, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.11, ipMode: VIP}]}}
      - kind: Service
        metadata: {namespace: shop, name: db, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: lab, name: app, labels: {tier: public}, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.13, kube-vip.io/allocated-from-pool: cidr-global}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: lab, name: zero, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.0}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/old: [n1], shop/db: [n1], lab/app: [n1], lab/zero: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11, 198.51.100.0]}}
      warnings: {shop/db: {reason: NotAllowed, mentions: tier=public}, lab/app: {reason: NotAllowed, mentions: not for namespace lab}}
      conditions: {lab/app: False NotAllowed, shop/db: False NotAllowed}
      notAnnounced: {lab/app: notAllowed, shop/db: notAllowed}
