why: >-
  A Service with egress keeps an owner in a BGP pool, and its group keeps its name while it becomes routed. Any other Service
  loses its owner, and must not go on naming one.
config: {vip_arp: true, bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, announce: layer2}"}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: out
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/egress: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2], shop/out: [n2]}}
    plan:
      vips: {eth0: {default: [], "default@pool:a": [192.0.2.10], 192.0.2.11: [192.0.2.11]}}
      statuses: {}
  - given:
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, announce: bgp}"}}
    plan:
      vips: {eth0: {default: []}}
      routedVips: {eth0: {192.0.2.11: [192.0.2.11]}}
      routes: {192.0.2.10/32: {}}
      statuses: {shop/web: {ingress: null, dhcp: {kube-vip.io/vipHost: null}}}
  - given:
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, announce: none}"}}
    plan:
      routedVips: {}
      routes: {}
