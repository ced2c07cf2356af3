why: >-
  A pod on n2, which has both subnets, does not count if the pool leaves n2 out. Nor does one on n3, which the pool leaves out,
  too (step 2). The pool's interface is chosen by the subnet that is left (step 3).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {kind: Node, metadata: {name: n1, labels: {edge: "true"}}}
      - {kind: Node, metadata: {name: n2}}
      - {kind: Node, metadata: {name: n3}}
      - {pools: {pool-a: "{addresses: [192.0.2.8/29, '2001:db8:a::10/124'], nodes: edge=true}"}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1, n2, n3]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
  - given:
      - {endpoints: {shop/web: [n2, n3]}}
    plan:
      candidates: {192.0.2.10: {}}
  - given:
      - {pools: {pool-a: "{addresses: [192.0.2.8/29, '2001:db8:a::10/124'], interface: auto}"}}
      - {endpoints: {shop/web: [n1]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}
