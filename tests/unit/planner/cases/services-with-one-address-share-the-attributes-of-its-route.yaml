why: >-
  An address has one route. It gets the communities of all its Services, and any other attribute from
  the first Service, by name, that sets it.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, bgp.kube-vip.io/communities: "65000:1"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            bgp.kube-vip.io/communities: "65000:2"
            bgp.kube-vip.io/med: "10"
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, bgp.kube-vip.io/med: "20"}
        spec: {type: LoadBalancer, ports: [{port: 82}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1]}}
    plan:
      routes: {192.0.2.10/32: {med: 10, communities: ["65000:1", "65000:2"]}}
