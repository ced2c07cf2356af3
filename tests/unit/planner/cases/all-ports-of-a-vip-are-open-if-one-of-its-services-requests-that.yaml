why: >-
  `kube-vip.io/ignore-service-security` opens all ports of the addresses of a Service, also for
  Services that share them without the annotation. Other addresses are filtered as usual.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 97}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/ignore-service-security: "true"}
        spec: {type: LoadBalancer, ports: [{port: 98}]}
      - kind: Service
        metadata: {namespace: shop, name: c, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 99}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1]}}
    plan:
      openPorts: {192.0.2.10: all, 192.0.2.11: [99/TCP]}
