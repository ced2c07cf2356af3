why: >-
  n2 has both subnets, and keeps them all while it has a pod of each, also of one with IPv4 alone. The other subnet wins where it
  serves them all and n2 does not (step 2), but not where each subnet serves only some (step 3). A Service without pods has no
  say (step 4). One with IPv6 alone gains nothing on n1 (step 5), and one in another namespace moves nothing (step 6).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 81}]}
      - {endpoints: {shop/a: [n1, n2], shop/b: [n1, n2]}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
  - given:
      - {endpoints: {shop/b: [n1]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
  - given:
      - {endpoints: {shop/a: [n2]}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
  - given:
      - {endpoints: {shop/a: [n1, n2], shop/b: []}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 81}]}
      - {endpoints: {shop/b: [n1]}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: b}}
      - kind: Service
        metadata: {namespace: store, name: c, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 82}]}
      - {endpoints: {store/c: [n1]}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
