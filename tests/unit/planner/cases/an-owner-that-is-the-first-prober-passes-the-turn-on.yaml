why: >-
  The prober of the second address waits until the first is in the status. Only the first has a route so far.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 203.0.113.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 203.0.113.0/24: n2}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10,203.0.113.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {probed: {198.51.100.10: false}}
    plan:
      routes: {198.51.100.10/32: {}}
      statuses: {shop/web: {ingress: [198.51.100.10]}}
