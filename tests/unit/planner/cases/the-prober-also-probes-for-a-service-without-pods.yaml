why: >-
  kube-proxy would take the traffic for the host as soon as the address is in the status.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 192.0.2.0/24: n2}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {probed: {198.51.100.10: true}}
    plan:
      probes: [198.51.100.10]
      delayedWarnings: {shop/web: {reason: NoAddress, mentions: another host answers for 198.51.100.10}}
      conditions: {shop/web: False NoAddress}
      notAnnounced: {shop/web: noEndpoints}
  - given:
      - {probed: {198.51.100.10: false}}
    plan:
      statuses: {shop/web: {ingress: [198.51.100.10]}}
