why: >-
  Any node can serve it, so the one with both subnets does, wherever the pods are. Egress only prefers the nodes of the pods
  (step 2).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      candidates: {"default@in:2001:db8:a::/64": {n2: healthy}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10", kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      candidates: {192.0.2.10: {n2: failing}}
