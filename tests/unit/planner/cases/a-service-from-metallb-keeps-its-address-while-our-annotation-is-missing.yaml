why: >-
  Beside MetalLB's annotation, and for an adopted Service with two families, the cloud provider leaves the spec empty.
  So an operator that removes our annotation removes the only copy.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, metallb.io/loadBalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}, annotations: {metallb.io/loadBalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: dual, labels: {implementation: kube-vip}, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6], ipFamilyPolicy: PreferDualStack, ports: [{port: 80}]}
      - {endpoints: {shop/dual: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: dual, labels: {implementation: kube-vip}}
        spec: {type: LoadBalancer, ipFamilies: [IPv4, IPv6], ipFamilyPolicy: PreferDualStack, ports: [{port: 80}]}
    seconds: 65
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11]}}
