why: >-
  As after its own probes, the owner leaves its name and no address in a Service with a conflict (step 2). The status tells it
  that the address is free.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 192.0.2.0/24: n2}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {}
      statuses: {}
  - given:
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
    plan:
      routes: {}
      statuses: {shop/web: {ingress: null, node: n1}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
    plan:
      routes: {192.0.2.10/32: {}}
