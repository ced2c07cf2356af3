why: >-
  Routers limit prefixes. An aggregate leads to the nodes of all its Services, also of those that
  this node does not announce, and with the policy Cluster to every Node.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, bgp_aggregate: 192.0.2.0/24}
steps:
  - given:
      - {kind: Node, metadata: {name: n1}}
      - {kind: Node, metadata: {name: n2}}
      - {kind: Node, metadata: {name: n3}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1, n2]}}
    plan:
      routes: {192.0.2.0/24: {}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/mail: [n1, n2]}}
    plan:
      routes: {192.0.2.0/24: {}}
  - given:
      - {endpoints: {shop/mail: [n1]}}
    plan:
      routes: {192.0.2.0/24: {}, 192.0.2.11/32: {}}
  - given:
      - {endpoints: {shop/mail: [n3]}}
    plan:
      routes: {192.0.2.0/24: {}, 192.0.2.10/32: {}}
  - given:
      - {endpoints: {shop/mail: [n2]}}
    plan:
      routes: {192.0.2.0/24: {}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/dns: [n1]}}
    plan:
      routes: {192.0.2.0/24: {}, 192.0.2.10/32: {}}
  - given:
      - {endpoints: {shop/web: [n1, n2, n3]}}
    plan:
      routes: {192.0.2.0/24: {}}
  - given:
      - {kind: Node, metadata: {name: n4}}
    plan:
      routes: {192.0.2.0/24: {}, 192.0.2.10/32: {}}
