why: >-
  The IPv4 address is announced and reported. The request for an IPv6 address by DHCP, which no
  server answers, is a warning.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, uid: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,::"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
      - {leased: {web: no DHCP server answers}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
      warnings: {shop/web: {reason: AwaitsDHCP}}
      conditions: {shop/web: True Announced}
      notAnnounced: {}
