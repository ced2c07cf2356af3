why: >-
  Its routes do not wait for the Leases of subnets. Only an address that a prober has found in use does, until it is clear that
  there is no prober (step 2). It then gets its status, which the route follows.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {subnets: {nodes: {}, unlisted: true}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          conditions:
            - type: kube-vip.io/Ready
              status: "False"
              reason: AddressConflict
              message: "another host answers for 192.0.2.10: use another address"
              lastTransitionTime: "2026-01-01T00:00:00Z"
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: "203.0.113.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/far: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {203.0.113.10/32: {}}
      statuses: {shop/far: {ingress: [203.0.113.10]}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: far}}
      - {subnets: {nodes: {}}}
    plan:
      routes: {}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
