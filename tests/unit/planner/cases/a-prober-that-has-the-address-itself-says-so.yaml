why: >-
  The other nodes wait for it, and cannot know why no status comes.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {address: {link: eth0, address: 198.51.100.10/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 192.0.2.0/24: n2}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2]}}
    plan:
      statuses: {}
      warnings: {shop/web: {reason: AddressTaken}}
      conditions: {}
      notAnnounced: {shop/web: addressTaken}
