why: >-
  `a` would move alone, but its address belongs to the group, so both must be on the same node, and
  only nodes that can serve `a` are candidates. Of several groups the lowest name counts.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11", kube-vip.io/leaseName: red}
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12, kube-vip.io/leaseName: red}
        spec: {type: LoadBalancer, ports: [{port: 82}]}
      - kind: Service
        metadata:
          namespace: shop
          name: d
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12, kube-vip.io/leaseName: blue}
        spec: {type: LoadBalancer, ports: [{port: 83}]}
      - {endpoints: {shop/a: [n1, n2], shop/b: [n1], shop/c: [n1], shop/d: [n1]}}
    plan:
      vips: {eth0: {default: [], shop/blue: [192.0.2.10, 192.0.2.11, 192.0.2.12]}}
      candidates: {shop/blue: {n1: healthy, n2: healthy}}
      services: {default: [], shop/blue: [shop/a, shop/b, shop/c, shop/d]}
