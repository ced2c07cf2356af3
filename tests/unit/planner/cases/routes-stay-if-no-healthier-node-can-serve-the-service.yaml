why: >-
  This node is cordoned, and n2 is healthier. n2 has an endpoint of `both` and can serve `web` without
  one. `here` and `worse` have externalTrafficPolicy Local and no good endpoint there: their routes
  stay, by BGP and in the table, or clients could not reach them (step 2). When n2 also has an
  endpoint of `here`, that route gets GRACEFUL_SHUTDOWN first, as the others did (step 3).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_routingtable: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: both, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: here, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: worse, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.13}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/both: [n1, n2], shop/here: [n1], shop/worse: [n1, n3]}}
      - {healthierNodes: {eth0: [n2]}}
    plan:
      routes:
        192.0.2.10/32: {localPreference: 0, communities: [graceful-shutdown]}
        192.0.2.11/32: {localPreference: 0, communities: [graceful-shutdown]}
        192.0.2.12/32: {}
        192.0.2.13/32: {}
      draining: [192.0.2.10/32, 192.0.2.11/32]
      tableRoutes: {eth0: [192.0.2.12, 192.0.2.13]}
  - given: []
    seconds: 2
    plan:
      routes: {192.0.2.12/32: {}, 192.0.2.13/32: {}}
      draining: [192.0.2.10/32, 192.0.2.11/32]
      tableRoutes: {eth0: [192.0.2.12, 192.0.2.13]}
  - given:
      - {endpoints: {shop/here: [n1, n2]}}
    plan:
      routes: {192.0.2.12/32: {localPreference: 0, communities: [graceful-shutdown]}, 192.0.2.13/32: {}}
      draining: [192.0.2.10/32, 192.0.2.11/32, 192.0.2.12/32]
      tableRoutes: {eth0: [192.0.2.13]}
