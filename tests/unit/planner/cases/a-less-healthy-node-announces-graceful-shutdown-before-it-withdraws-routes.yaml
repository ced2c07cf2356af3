why: >-
  Another node is healthier, for example because this one is cordoned. The route first gets the
  community GRACEFUL_SHUTDOWN (RFC 8326), so that routers prefer others (step 1), then it is withdrawn
  (step 2). When no node is healthier any more, the route is announced again (step 3).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {healthierNodes: {eth0: [n2]}}
    plan:
      routes: {192.0.2.10/32: {localPreference: 0, communities: [graceful-shutdown]}}
      draining: [192.0.2.10/32]
  - given: []
    seconds: 2
    plan:
      routes: {}
      draining: [192.0.2.10/32]
  - given:
      - {healthierNodes: {eth0: []}}
    plan:
      routes: {192.0.2.10/32: {}}
      draining: []
