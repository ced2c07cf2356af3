why: >-
  An IPv6 address is written as 32 hexadecimal digits, as kube-vip does. Addresses are separated by
  `_`, because a label may not contain a comma. A third address does not fit. A Service whose name is
  too long is a problem of this node; other Services get their labels.
config: {enable_node_labeling: true}
steps:
  - given:
      - {kind: Node, metadata: {name: n1}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10,2001:db8::11"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10, 192.0.2.12, 2001:db8::10, 2001:db8::11]}}}
      - {announced: {eth0: [192.0.2.10, 192.0.2.12, 2001:db8::10, 2001:db8::11]}}
    plan:
      labels: {service-provided.kube-vip.io/web.shop: 192.0.2.10_20010db8000000000000000000000010}
      problems: [label for Service shop/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa is too long]
