why: >-
  Without the interface there is nothing to announce on (step 2). It is created again (step 3).
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      problems: []
  - given:
      - {linkRemoved: eth0}
    plan:
      vips: {}
      problems: [interface eth0 is missing]
  - given:
      - {link: {name: eth0}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      problems: []
