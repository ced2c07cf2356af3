why: >-
  The warning has the name and the cause. The addresses beside the name are announced all the same. A text that is no DNS
  name is an invalid address, and is not looked up.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: web.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: "mail.example.com,192.0.2.25"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - kind: Service
        metadata: {namespace: shop, name: typo, annotations: {kube-vip.io/loadbalancerIPs: "a.example.com,b_c.example.com"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1], shop/typo: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {lookedUp: {web.example.com: no such name, mail.example.com: no such name}}
    plan:
      dnsNames: [mail.example.com, web.example.com]
      vips: {eth0: {default: [192.0.2.25]}}
      warnings:
        shop/web: {reason: NameNotResolved, mentions: "web.example.com: no such name"}
        shop/mail: {reason: NameNotResolved, mentions: "mail.example.com: no such name"}
        shop/typo: {reason: AddressInvalid, mentions: b_c.example.com}
      conditions: {shop/typo: False AddressInvalid, shop/web: False NameNotResolved}
      notAnnounced: {shop/typo: addressInvalid, shop/web: nameNotResolved}
