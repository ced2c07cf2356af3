why: No status would ever tell the nodes that the address is free, or that the Service has had it for years.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, disable_service_updates: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {198.51.100.10/32: {}}
      probes: []
