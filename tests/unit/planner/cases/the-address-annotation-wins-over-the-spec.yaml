why: >-
  `spec.loadBalancerIP` may be outdated; the annotation is what counts.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.99, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
