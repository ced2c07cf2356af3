why: >-
  Only a node of that subnet can ask whether a host has the address. An address in no subnet of the nodes waits for nothing, and
  neither does one whose subnet has lost its prober (step 2).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1, 192.0.2.0/24: n2}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: "203.0.113.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/far: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {203.0.113.10/32: {}}
      probes: []
      statuses: {shop/far: {ingress: [203.0.113.10]}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: far}}
      - subnets:
          nodes: {n1: 198.51.100.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}
          probers: {198.51.100.0/24: n1}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10]}}
