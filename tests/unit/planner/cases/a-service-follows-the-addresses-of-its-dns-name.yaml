why: >-
  Step 1: the name has to be looked up, and nothing is wrong yet. Step 2: its address is announced; of several it is the
  lowest. Step 3: the status has it like a given one. Step 4: the record has changed, so the group has the new address, and
  the status keeps the old one until the new one is announced.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: web.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      dnsNames: [web.example.com]
      vips: {eth0: {default: []}}
      warnings: {}
  - given:
      - {lookedUp: {web.example.com: [192.0.2.11, 192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10], ports: [80/TCP], node: n1}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: web.example.com, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {lookedUp: {web.example.com: [192.0.2.20]}}
    plan:
      vips: {eth0: {default: [192.0.2.20]}}
      statuses: {}
