why: >-
  `kube-vip.io/flush-conntrack` applies to all addresses of an announced Service, and to no others.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: dns
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10", kube-vip.io/flush-conntrack: "true"}
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: none
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12, kube-vip.io/flush-conntrack: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/dns: [n1], shop/web: [n1]}}
    plan:
      flushConntrack: [192.0.2.10, 2001:db8::10]
