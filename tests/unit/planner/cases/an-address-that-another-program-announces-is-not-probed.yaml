why: With "announce" set to none, another host is meant to answer for the address, so it goes into the status at once.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {pools: {pool-outside: "{addresses: 198.51.100.8/29, announce: none}"}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {}
      probes: []
      statuses: {shop/web: {ingress: [198.51.100.10]}}
