why: >-
  Routers balance the traffic among all nodes, so each node announces the address, wherever the
  endpoints are. Only the owner of the default group writes the status (step 2), without a node,
  because one name would be wrong for all other nodes.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2]}}
    plan:
      routes: {192.0.2.10/32: {}}
      statuses: {}
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {192.0.2.10/32: {}}
      statuses: {shop/web: {ingress: [192.0.2.10], node: null}}
