why: >-
  Other racks leave a routed address to a rack with two nodes, also when one of those is down. The other one then hears nobody and
  does not own the default group, so it probes and writes the status without that (steps 2 and 3).
config: {vip_arp: true}
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - pools:
          pool-routed: "{addresses: 192.0.2.8/29, announce: bgp}"
          peer-tor: "{address: 192.0.2.254, as: 65001}"
      - {heard: [n2]}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      probes: []
  - given:
      - {heard: []}
    plan:
      peerRoutes: {192.0.2.254: {}}
      probes: [192.0.2.10]
      statuses: {}
  - given:
      - {probed: {192.0.2.10: false}}
    plan:
      peerRoutes: {192.0.2.254: {192.0.2.10/32: {}}}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
