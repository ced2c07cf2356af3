why: The class in `lb_class_name` belongs to kube-vip.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, loadBalancerClass: kube-vip.io/kube-vip-class, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
