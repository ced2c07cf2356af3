why: >-
  The owner may be in another rack. The node that has renewed its Lease last (step 2) reports a conflict, or writes the status
  without its own name. Then it has nothing more to say (step 5).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n3}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      probes: []
      statuses: {}
  - given:
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 192.0.2.0/24: n2}
    plan:
      probes: [198.51.100.10]
      statuses: {}
  - given:
      - {probed: {198.51.100.10: true}}
    plan:
      warnings: {shop/web: {reason: AddressConflict}}
      conditions: {shop/web: False AddressConflict}
      notAnnounced: {shop/web: notReady}
  - given:
      - {probed: {198.51.100.10: false}}
    plan:
      routes: {}
      statuses: {shop/web: {ingress: [198.51.100.10], node: null}}
      warnings: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
    plan:
      probes: []
      statuses: {}
