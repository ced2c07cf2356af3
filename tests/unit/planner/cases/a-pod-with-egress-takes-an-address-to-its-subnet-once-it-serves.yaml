why: >-
  Before any pod is ready, the address goes to a node with one, also by the other subnet. A new pod on n2, which has both subnets,
  must not take it from n1 while n2 would drop what clients send (step 2).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10", kube-vip.io/egress: "true"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        addressType: IPv4
        endpoints:
          - {addresses: [10.244.1.2], nodeName: n1, conditions: {ready: false}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        addressType: IPv4
        endpoints:
          - {addresses: [10.244.1.2], nodeName: n1}
          - {addresses: [10.244.2.2], nodeName: n2, conditions: {ready: false}}
    plan:
      candidates: {192.0.2.10: {n1: healthy, n2: failing}}
  - given:
      - {endpoints: {shop/web: [n1, n2]}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
