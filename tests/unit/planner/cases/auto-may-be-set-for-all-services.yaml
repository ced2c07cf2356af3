why: >-
  With `vip_servicesinterface=auto`, a Service that requests no interface is on the one with its
  subnet. `vip_interface` is for Services in no subnet.
config: {vip_interface: eth0, vip_servicesinterface: auto}
steps:
  - given:
      - {link: {name: eth1}}
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {address: {link: eth1, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: c, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: d
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1], shop/d: [n1]}}
    plan:
      vips:
        eth0: {default: [203.0.113.10], default@192.0.2.0/24: [192.0.2.10]}
        eth1: {default@198.51.100.0/24: [198.51.100.10], default@eth1: [192.0.2.11]}
