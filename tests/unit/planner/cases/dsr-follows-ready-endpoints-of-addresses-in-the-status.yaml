why: >-
  kube-proxy knows an address only from the status, so none is steered before. SCTP stays on the owner. Weights count ready endpoints,
  also with policy Cluster, where other changes of endpoints make no plan. Flushed connections have no ring.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11", kube-vip.io/dsr: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}, {port: 80, protocol: SCTP}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
      - {endpoints: {shop/web: [n1]}}
    plan:
      dsr: {shop/web: {vips: [192.0.2.10], ports: 1, endpoints: {n1: 1}}}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: more, labels: {kubernetes.io/service-name: web}}
        addressType: IPv4
        endpoints:
          - {addresses: [10.244.1.3], nodeName: n1}
          - {addresses: [10.244.2.2], nodeName: n2}
          - {addresses: [10.244.2.3], nodeName: n2}
          - {addresses: [10.244.3.2], nodeName: n3, conditions: {ready: false, serving: true, terminating: true}}
    plan:
      dsr: {shop/web: {vips: [192.0.2.10], ports: 1, endpoints: {n1: 2, n2: 2}}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: dns
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/flush-conntrack: "true"}
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}
      - {endpoints: {shop/dns: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10, 192.0.2.11]}}}
    plan:
      dsr: {}
      warnings: {shop/web: {reason: DSRUnavailable, mentions: flush-conntrack}}
      conditions: {}
      notAnnounced: {}
