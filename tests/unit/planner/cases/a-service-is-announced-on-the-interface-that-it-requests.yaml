why: >-
  Each interface has groups of its own, because each segment has its own election. A Service that
  requests an interface which this node does not have is not announced here; other nodes may have it.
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
          annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations:
            kube-vip.io/loadbalancerIPs: 198.51.100.11
            kube-vip.io/serviceInterface: eth1
            kube-vip.io/forcePerServiceElection: "true"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: d
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.1, kube-vip.io/serviceInterface: eth9}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1], shop/d: [n1]}}
    plan:
      vips:
        eth0: {default: [192.0.2.10]}
        eth1: {198.51.100.11: [198.51.100.11], default@eth1: [198.51.100.10]}
      problems: [requested interface eth9 is missing]
