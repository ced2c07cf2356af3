why: >-
  The address is still on the interface, but another node owns the group and writes the status.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {}
