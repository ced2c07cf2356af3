why: >-
  kube-proxy would drop traffic to `mail` on this node, so only the other address of `web` has a route.
  With a pod here both have one, whatever a Service of another namespace needs (step 2). A healthier node
  gets only the address that it can serve (step 3). Where no node has pods of both `mail` and `dns`, each
  Service has its own routes, and an Event says so (step 4).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_routingtable: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {owned: {eth0: {default: []}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 25}]}
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 53}]}
      - kind: Service
        metadata: {namespace: tenant, name: chat, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 5222}]}
      - {endpoints: {shop/web: [n1, n2], shop/mail: [n2], shop/dns: [n1, n2], tenant/chat: [n3]}}
    plan:
      routes: {192.0.2.11/32: {}}
      tableRoutes: {eth0: [192.0.2.11]}
      delayedWarnings: {}
  - given:
      - {endpoints: {shop/mail: [n1]}}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.11/32: {}}
      tableRoutes: {eth0: [192.0.2.10, 192.0.2.11]}
      delayedWarnings: {}
  - given:
      - {healthierNodes: {eth0: [n2]}}
    plan:
      draining: [192.0.2.11/32]
      tableRoutes: {eth0: [192.0.2.10]}
  - given:
      - {healthierNodes: {eth0: []}}
      - {endpoints: {shop/mail: [n2], shop/dns: [n3]}}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.11/32: {}}
      delayedWarnings:
        shop/dns: {reason: NoCommonNode, mentions: shop/mail}
        shop/mail: {reason: NoCommonNode, mentions: shop/dns}
      conditions: {shop/dns: True Announced, shop/mail: True Announced, shop/web: True Announced, tenant/chat: True Announced}
      notAnnounced: {}
