why: >-
  The owner answers ARP requests and announces the route as soon as the address is on its interface
  (step 2). No other node has the address, so none announces a route.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_arp: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [198.51.100.10]}}}
    plan:
      vips: {eth0: {default: [198.51.100.10]}}
      routes: {}
  - given:
      - {announced: {eth0: [198.51.100.10]}}
    plan:
      vips: {eth0: {default: [198.51.100.10]}}
      routes: {198.51.100.10/32: {}}
