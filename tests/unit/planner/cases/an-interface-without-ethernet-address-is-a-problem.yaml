why: >-
  Tunnels and similar interfaces have no hardware address that ARP and NDP could announce.
steps:
  - given:
      - {link: {name: tun0, ethernet: false}}
      - {defaultRoute: tun0}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {}
      problems: [interface tun0 is not Ethernet]
