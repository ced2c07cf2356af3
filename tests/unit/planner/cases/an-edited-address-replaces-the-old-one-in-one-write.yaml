why: >-
  Step 1: the address was edited, so the group has the new one, and the status keeps the old one. Step
  2: the new address is announced, and one write replaces the old one.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.20, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.20]}}
      statuses: {}
  - given:
      - {owned: {eth0: {default: [192.0.2.20]}}}
      - {announced: {eth0: [192.0.2.20]}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.20]}}
