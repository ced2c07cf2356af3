why: >-
  Another host in the subnet may have the address, and would get the answers to the pods. So egress waits
  for the probe, as the route does.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10, kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {198.51.100.10: []}}}
      - {probed: {198.51.100.10: true}}
    plan:
      egress: {198.51.100.10: {ports: null, next: {}}}
  - given:
      - {probed: {198.51.100.10: false}}
    plan:
      egress: {198.51.100.10: {ports: all, next: {}}}
