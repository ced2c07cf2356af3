why: >-
  `kube-vip.io/forcePerServiceElection: "true"` gives this Service an owner of its own, while all
  others share one.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/forcePerServiceElection: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1]}}
    plan:
      vips: {eth0: {192.0.2.10: [192.0.2.10], default: [192.0.2.11]}}
