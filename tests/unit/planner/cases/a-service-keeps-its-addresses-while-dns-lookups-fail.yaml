why: >-
  Step 1: this process has just started, and the status has the last known address. Step 2: that is also announced if the
  first lookup fails; a warning says so. Steps 3 and 4: after an answer, a failed lookup changes nothing.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: web.example.com, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {}
      warnings: {}
  - given:
      - {lookedUp: {web.example.com: no DNS server}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {}
      warnings: {shop/web: {reason: NameNotResolved, mentions: "web.example.com: no DNS server"}}
      conditions: {shop/web: True NameNotResolved}
      notAnnounced: {}
  - given:
      - {lookedUp: {web.example.com: [192.0.2.20]}}
    plan:
      vips: {eth0: {default: [192.0.2.20]}}
      warnings: {}
  - given:
      - {lookedUp: {web.example.com: no DNS server}}
    plan:
      vips: {eth0: {default: [192.0.2.20]}}
      warnings: {}
