why: >-
  Each address family has a next hop of its own. An invalid annotation is a warning, and the others
  still apply.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10"
            bgp.kube-vip.io/communities: "65000:100,no-export"
            bgp.kube-vip.io/med: "10"
            bgp.kube-vip.io/next-hop: 2001:db8::1
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: mail
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, bgp.kube-vip.io/prepend: "2", bgp.kube-vip.io/med: low}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes:
        192.0.2.10/32: {med: 10, communities: [65000:100, no-export]}
        192.0.2.11/32: {prepend: 2}
        2001:db8::10/128: {nextHop: 2001:db8::1, med: 10, communities: [65000:100, no-export]}
      warnings: {shop/mail: {reason: RouteIgnored, mentions: bgp.kube-vip.io/med}}
      conditions: {shop/mail: True RouteIgnored, shop/web: True Announced}
      notAnnounced: {}
