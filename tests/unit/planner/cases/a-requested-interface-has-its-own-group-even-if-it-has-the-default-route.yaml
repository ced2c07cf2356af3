why: >-
  No interface is configured. The default route uses eth0 on this node and may use eth1 on another
  one. Groups are named after what the Service requests, or two nodes on one segment would have
  different groups with the same address.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth0}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1]}}
    plan:
      vips: {eth0: {default@eth0: [192.0.2.10], default: [192.0.2.11]}}
