why: >-
  The name would mislead whoever looks into the outage. During a failover it stays, because the next owner replaces it
  anyway.
steps:
  - given:
      - {kind: Node, metadata: {name: n1, labels: {rack: b}}, status: {conditions: [{type: Ready, status: "True"}]}}
      - {kind: Node, metadata: {name: n2, labels: {rack: a}}, status: {conditions: [{type: Ready, status: "True"}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17", kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
      - {endpoints: {shop/web: [n1]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], nodes: [rack=a]}"}}
    plan:
      statuses: {}
  - given:
      - {kind: Node, metadata: {name: n2, labels: {rack: b}}, status: {conditions: [{type: Ready, status: "True"}]}}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/vipHost: null}}}
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], interface: eth9}"}}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/vipHost: null}}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.x", kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/vipHost: null}}}
