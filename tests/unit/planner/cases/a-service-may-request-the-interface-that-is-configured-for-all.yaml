why: >-
  `a` requests the interface that `vip_servicesinterface=eth1` sets for all, so it is in the same
  group as `b`, which requests none.
config: {vip_servicesinterface: eth1}
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1]}}
    plan:
      vips: {eth1: {default: [192.0.2.10, 192.0.2.11]}}
      services: {default: [shop/a, shop/b]}
