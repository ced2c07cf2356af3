why: >-
  Firewalls outside the cluster trust the source address, so a namespace needs the feature in the ConfigMap.
config: {tenant_isolation: true}
steps:
  - given:
      - {pools: {cidr-shop: 192.0.2.8/29, cidr-lab: 192.0.2.16/29, allow-features-shop: egress}}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
      - kind: Service
        metadata: {namespace: lab, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.18, kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.18, ipMode: VIP}]}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: mail, labels: {kubernetes.io/service-name: mail}}
        addressType: IPv4
        endpoints: [{addresses: [10.244.1.3], nodeName: n1}]
      - kind: EndpointSlice
        metadata: {namespace: lab, name: mail, labels: {kubernetes.io/service-name: mail}}
        addressType: IPv4
        endpoints: [{addresses: [10.244.1.4], nodeName: n1}]
      - {owned: {eth0: {default: [], 192.0.2.10: [192.0.2.10]}}}
    plan:
      egress: {192.0.2.10: {ports: all, next: {}}}
      warnings: {lab/mail: {reason: NotAllowed, mentions: allow-features-lab}}
      conditions: {lab/mail: False NotAllowed}
      notAnnounced: {lab/mail: notAllowed}
