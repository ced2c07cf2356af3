why: >-
  A typo takes no address away, even if it is in the addresses, and gives none to anybody else.
config: {tenant_isolation: true}
steps:
  - given:
      - pools:
          cidr-global: 192.0.2.0/28
          pool-dmz: "{addresses: 192.0.2.8/29, namespace: shop}"
          pool-mail: "addresses: 192.0.2.16/299"
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.18}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.18, ipMode: VIP}]}}
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1], lab/app: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.18]}}
      warnings: {lab/app: {reason: NotAllowed, mentions: did you mean namespaces}}
      conditions: {lab/app: False NotAllowed}
      notAnnounced: {lab/app: notAllowed}
