why: >-
  An address is on one interface: that of the Service that had it first, which is `b`.
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, ports: [{port: 81}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth0}
        spec: {type: LoadBalancer, ports: [{port: 82}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1]}}
    plan:
      vips: {eth0: {default: []}, eth1: {default@eth1: [192.0.2.10]}}
      services: {default: [], default@eth1: [shop/a, shop/b, shop/c]}
