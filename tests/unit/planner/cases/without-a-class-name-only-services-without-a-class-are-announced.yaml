why: >-
  With an empty `lb_class_name` and `lb_class_legacy_handling=false`, a Service with a class belongs
  to another program.
config: {lb_class_name: "", lb_class_legacy_handling: false}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: none, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: ours, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, loadBalancerClass: example.com/lb, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: other, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}}
        spec: {type: LoadBalancer, loadBalancerClass: example.com/other, ports: [{port: 80}]}
      - {endpoints: {shop/none: [n1], shop/ours: [n1], shop/other: [n1]}}
    plan:
      services: {default: [shop/none]}
