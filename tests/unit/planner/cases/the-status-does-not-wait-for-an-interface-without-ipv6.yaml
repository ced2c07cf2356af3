why: >-
  The IPv6 address would never be announced, and the Service would stay pending with both. A warning says what is missing.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8::10,192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10, 2001:db8::10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {shop/web: {ingress: [2001:db8::10, 192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: no IPv6}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
