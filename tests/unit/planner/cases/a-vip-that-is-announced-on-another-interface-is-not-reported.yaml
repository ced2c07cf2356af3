why: >-
  The VIP is moving from one interface to another: this node owns its group on the new interface, but
  does not announce it there yet.
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth1: [192.0.2.10]}}
    plan:
      statuses: {}
