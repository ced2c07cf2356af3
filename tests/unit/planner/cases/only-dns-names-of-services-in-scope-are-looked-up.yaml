why: >-
  Others are left to their program, or to nobody. Names of Services that have an address come first: at most 64 are looked up,
  and a new one must not take the place of one in use.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: new, annotations: {kube-vip.io/loadbalancerIPs: a.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: old, annotations: {kube-vip.io/loadbalancerIPs: b.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
      - kind: Service
        metadata: {namespace: shop, name: foreign, annotations: {kube-vip.io/loadbalancerIPs: c.example.com}}
        spec: {type: LoadBalancer, loadBalancerClass: example.com/lb, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: ignored
          annotations: {kube-vip.io/loadbalancerIPs: d.example.com, kube-vip.io/ignore: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      dnsNames: [b.example.com, a.example.com]
  - given:
      - {deleted: {kind: Service, namespace: shop, name: old}}
    plan:
      dnsNames: [a.example.com]
