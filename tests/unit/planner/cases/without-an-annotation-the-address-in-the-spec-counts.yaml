why: >-
  `spec.loadBalancerIP` is the older way to request an address. An annotation without any address
  counts as none (`blank`).
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.10, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: blank, annotations: {kube-vip.io/loadbalancerIPs: " , "}}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.11, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/blank: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11]}}
      services: {default: [shop/blank, shop/web]}
