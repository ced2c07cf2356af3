why: >-
  Only the nodes that a pool selects route answers to its gateway. Without a gateway, every node can answer.
steps:
  - given:
      - {kind: Node, metadata: {name: n1, labels: {rack: a}}, status: {conditions: [{type: Ready, status: "True"}]}}
      - {kind: Node, metadata: {name: n2, labels: {rack: b}}, status: {conditions: [{type: Ready, status: "True"}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17", kube-vip.io/dsr: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
      - {endpoints: {shop/web: [n1, n2]}}
      - {owned: {eth0: {default: []}}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], nodes: [rack=a], gateway: 192.0.2.1/24}"}}
    plan:
      dsr: {shop/web: {vips: [192.0.2.17], ports: 1, endpoints: {n1: 1}}}
      warnings: {shop/web: {reason: DSRUnavailable}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
  - given:
      - {kind: Node, metadata: {name: n2, labels: {rack: a}}, status: {conditions: [{type: Ready, status: "True"}]}}
    plan:
      dsr: {shop/web: {vips: [192.0.2.17], ports: 1, endpoints: {n1: 1, n2: 1}}}
      warnings: {}
  - given:
      - {unrouted: [192.0.2.16/28]}
    plan:
      dsr: {shop/web: {vips: [192.0.2.17], ports: 1, endpoints: {n2: 1}}}
  - given:
      - {unrouted: []}
      - {kind: Node, metadata: {name: n2, labels: {rack: b}}, status: {conditions: [{type: Ready, status: "True"}]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], nodes: [rack=a]}"}}
    plan:
      dsr: {shop/web: {vips: [192.0.2.17], ports: 1, endpoints: {n1: 1, n2: 1}}}
      warnings: {}
