why: >-
  The pod of `mail` is on n4, which is on this segment and has no kube-vip, so `web` keeps its route.
  When kube-vip runs there, the address is left to it (step 2), also while it restarts (step 3). After
  30 s kube-vip has left n4 (step 4), until it is heard again. A pod that terminates decides nothing.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_routingtable: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {owned: {eth0: {default: []}}}
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 198.51.100.1}], conditions: [{type: Ready, status: "True"}]}
      - kind: Node
        metadata: {name: n4}
        status: {addresses: [{type: InternalIP, address: 198.51.100.4}], conditions: [{type: Ready, status: "True"}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n4]}}
    plan:
      routes: {192.0.2.10/32: {}}
  - given:
      - {heard: [n4]}
    plan:
      routes: {}
  - given:
      - {heard: []}
    plan:
      routes: {}
  - given: []
    seconds: 31
    plan:
      routes: {192.0.2.10/32: {}}
  - given:
      - {heard: [n4]}
    plan:
      routes: {}
  - given:
      - {endpoints: {shop/mail: []}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: mail-old, labels: {kubernetes.io/service-name: mail}}
        addressType: IPv4
        endpoints: [{addresses: [10.244.0.4], nodeName: n4, conditions: {ready: false, serving: true}}]
    plan:
      routes: {192.0.2.10/32: {}}
