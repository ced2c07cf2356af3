why: >-
  Only the nodes of that segment can ask whether a host has the address. This node neither writes the status nor has a route
  before they have.
config: {vip_arp: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - pools:
          pool-routed: "{addresses: 192.0.2.8/29, announce: bgp}"
          peer-tor: "{address: 198.51.100.254, as: 65001}"
      - {heard: []}
      - {subnets: {nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      peerRoutes: {198.51.100.254: {}}
      statuses: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
    plan:
      peerRoutes: {198.51.100.254: {192.0.2.10/32: {}}}
