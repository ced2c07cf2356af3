why: >-
  With `kube-vip.io/serviceInterface: auto`, 198.51.100.10 is on eth1, which has its subnet. The group
  is named after the subnet, because other nodes may call that interface differently. Both address
  families of a Service stay together. 203.0.113.10 is in no subnet, so it is where Services are by
  default. `c` is in two subnets, of which the smaller counts.
steps:
  - given:
      - {link: {name: eth1}}
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {address: {link: eth0, address: 198.51.0.1/16}}
      - {address: {link: eth1, address: 198.51.100.1/24}}
      - {address: {link: eth1, address: fe80::1/64}}
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10,2001:db8::10", kube-vip.io/serviceInterface: auto}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.10, kube-vip.io/serviceInterface: auto}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.11, kube-vip.io/serviceInterface: auto}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: d
          annotations: {kube-vip.io/loadbalancerIPs: 198.51.99.1, kube-vip.io/serviceInterface: auto}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: e, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.12}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1], shop/d: [n1], shop/e: [n1]}}
    plan:
      vips:
        eth0: {default: [198.51.100.12, 203.0.113.10], default@198.51.0.0/16: [198.51.99.1]}
        eth1: {default@198.51.100.0/24: [198.51.100.10, 198.51.100.11, 2001:db8::10]}
