why: >-
  A Service with egress is announced before its pods are ready, by a node of theirs. An owner that is alone has all ports. When a second node
  comes, it keeps to a block, and records none before it knows where its earlier connections are. A Service that shares the address of
  another namespace gets no egress.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: mail
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/egress: "true"}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 25}, {port: 25000}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: first, labels: {kubernetes.io/service-name: mail}}
        addressType: IPv4
        endpoints: [{addresses: [10.244.1.3], nodeName: n1, conditions: {ready: false}}]
      - {owned: {eth0: {192.0.2.10: [192.0.2.10]}}}
    plan:
      egress: {192.0.2.10: {ports: all, next: {}}}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: second, labels: {kubernetes.io/service-name: mail}}
        addressType: IPv4
        endpoints: [{addresses: [10.244.2.3], nodeName: n2, conditions: {ready: false}}]
    plan:
      egress: {192.0.2.10: {ports: 20480-24575, next: {}}}
  - given:
      - kind: Service
        metadata:
          namespace: tenant
          name: guest
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/egress: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {tenant/guest: [n3]}}
      - {owned: {eth0: {default: [], 192.0.2.10: [192.0.2.10]}}}
    plan:
      egress: {192.0.2.10: {ports: 20480-24575, next: {}}}
      warnings: {tenant/guest: {reason: EgressUnavailable, mentions: another namespace}}
      conditions: {}
      notAnnounced: {}
