why: >-
  While n2 has a ready endpoint, n1 withdraws its route as soon as its own endpoint terminates (step
  2); the endpoint still serves existing connections. If all endpoints terminate (step 3), both nodes
  announce the route, because kube-proxy then uses terminating ones.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1, n2]}}
    plan:
      routes: {192.0.2.10/32: {}}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        endpoints: [{nodeName: n1, conditions: {ready: false, serving: true, terminating: true}}, {nodeName: n2}]
    plan:
      routes: {}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        endpoints:
          - {nodeName: n1, conditions: {ready: false, serving: true, terminating: true}}
          - {nodeName: n2, conditions: {ready: false, serving: true, terminating: true}}
    plan:
      routes: {192.0.2.10/32: {}}
