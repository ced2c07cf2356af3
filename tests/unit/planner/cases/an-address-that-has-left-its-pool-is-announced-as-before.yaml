why: >-
  The status records the pool, so a process that starts after the edit knows it, too. The address goes dark only with
  its pool, and then monitoring learns of it.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], gateway: 192.0.2.1/24}"}}
      - {owned: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}}
      - {announced: {eth0: [192.0.2.17]}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.17], pool: dmz=192.0.2.17}}
  - given:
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
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], gateway: 192.0.2.1/24}"}}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
      routedToGateway: {eth0: [192.0.2.64/28, 192.0.2.17/32]}
      statuses: {}
      withheldVips: []
  - given:
      - {pools: {pools-dmz: "{addresses: 192.0.2.64/28}"}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      withheldVips: [192.0.2.17]
      problems: []
      statuses: {shop/web: {dhcp: {kube-vip.io/vipHost: null}, pool: null}}
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], gateway: 192.0.2.1/24}"}}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
      withheldVips: []
  - given:
      - {pools: {pool-dmz: "{addresses: 192.0.2.64/28}"}}
    plan:
      vips: {eth0: {default: [192.0.2.17]}}
