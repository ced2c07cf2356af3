why: >-
  The election probes only what it announces by ARP and NDP. As there, an owner that finds another host leaves its name and no
  address in the Service.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true, bgp_attach_ip_to_interface: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {}
      configured: {}
      probes: [198.51.100.10]
      statuses: {}
  - given:
      - {probed: {198.51.100.10: true}}
    plan:
      routes: {}
      configured: {}
      statuses: {shop/web: {ingress: null, node: n1}}
      warnings: {shop/web: {reason: AddressConflict}}
      conditions: {shop/web: False AddressConflict}
      notAnnounced: {shop/web: notReady}
  - given:
      - {probed: {198.51.100.10: false}}
    plan:
      routes: {198.51.100.10/32: {}}
      configured: {eth0: [198.51.100.10]}
      statuses: {shop/web: {ingress: [198.51.100.10], node: n1}}
