why: >-
  The VIP is not announced by ARP and not configured on an interface. Its owner (step 2) announces the
  route and writes the status.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {}
      routedVips: {eth0: {default: [192.0.2.10]}}
      routes: {}
      configured: {}
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {192.0.2.10/32: {}}
      configured: {}
      statuses: {shop/web: {ingress: [192.0.2.10], node: n1}}
