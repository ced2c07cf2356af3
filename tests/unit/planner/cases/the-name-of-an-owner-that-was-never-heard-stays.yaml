why: >-
  Nodes of another rack may share a management subnet that carries no hellos. Their owner would write its name again each time.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17", kube-vip.io/vipHost: n4}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
      - {kind: Node, metadata: {name: n1, labels: {rack: a}}, status: {addresses: [{type: InternalIP, address: 192.0.2.11}]}}
      - {kind: Node, metadata: {name: n4, labels: {rack: b}}, status: {addresses: [{type: InternalIP, address: 192.0.2.14}]}}
      - {address: {link: eth0, address: 192.0.2.11/24}}
      - {endpoints: {shop/web: [n4]}}
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, nodes: [rack=b]}"}}
      - {owned: {eth0: {default: []}}}
    plan:
      statuses: {}
  - given:
      - {heard: [n4]}
      - {heard: []}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/vipHost: null}}}
