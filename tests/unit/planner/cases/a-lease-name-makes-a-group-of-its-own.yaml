why: >-
  `kube-vip.io/leaseName` names a Lease in the namespace of the Service, or with its namespace: `a`
  and `b` mean the same one, `c` another, and `d` is in none.
config: {svc_election: true}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/leaseName: red}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: other
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/leaseName: shop/red}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: other
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12, kube-vip.io/leaseName: red}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: d, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.13}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], other/b: [n1], other/c: [n1], shop/d: [n1]}}
    plan:
      vips:
        eth0: {shop/red: [192.0.2.10, 192.0.2.11], 192.0.2.13: [192.0.2.13], default: [], other/red: [192.0.2.12]}
      services: {shop/red: [other/b, shop/a], 192.0.2.13: [shop/d], default: [], other/red: [other/c]}
