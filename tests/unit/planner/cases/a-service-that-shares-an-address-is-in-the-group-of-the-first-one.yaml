why: >-
  `a` moves alone, and `b` has to follow it. Groups are not merged: `c` stays where it is, and `d` follows that.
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
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10, 192.0.2.11], shop/red: [192.0.2.12]}}
      candidates: {192.0.2.10: {n1: healthy, n2: healthy}}
      services: {default: [], 192.0.2.10: [shop/a, shop/b], shop/red: [shop/c, shop/d]}
