why: >-
  Another node has taken over the group (step 2). The route of this node gets the community
  GRACEFUL_SHUTDOWN (RFC 8326) while routers learn the new one, and is withdrawn two seconds later,
  when the takeover is complete (step 3).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {192.0.2.10/32: {}}
      draining: []
  - given:
      - {owned: {eth0: {}}}
      - {takenOver: {eth0: [default]}}
    plan:
      routes: {192.0.2.10/32: {localPreference: 0, communities: [graceful-shutdown]}}
      draining: [192.0.2.10/32]
  - given:
      - {takenOver: {eth0: []}}
    plan:
      routes: {}
      draining: []
