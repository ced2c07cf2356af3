why: >-
  An address has one owner. `a` and `b` share the IPv6 address, `b` and `c` the IPv4 address: all
  three are one group, named after the lowest address of them all. `d` shares none.
config: {svc_election: true}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 2001:db8::1}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8::1,192.0.2.20"}}
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - kind: Service
        metadata: {namespace: shop, name: c, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.20,192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 82}]}
      - kind: Service
        metadata: {namespace: shop, name: d, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.9}}
        spec: {type: LoadBalancer, ports: [{port: 83}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1], shop/d: [n1]}}
    plan:
      vips: {eth0: {192.0.2.10: [192.0.2.10, 192.0.2.20, 2001:db8::1], default: [], 192.0.2.9: [192.0.2.9]}}
      services: {192.0.2.10: [shop/a, shop/b, shop/c], default: [], 192.0.2.9: [shop/d]}
