why: >-
  Beside MetalLB's annotation the cloud provider leaves the spec empty, so an operator that removes our annotation removes the only copy.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, metallb.io/loadBalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}, annotations: {metallb.io/loadBalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    seconds: 65
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
