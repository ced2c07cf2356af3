why: A conflict takes the address out of the status. Without the record it could never return.
steps:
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
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [], "default@pool:dmz": []}}}
      - {conflict: 192.0.2.17}
    plan:
      statuses: {shop/web: {ingress: [], pool: null}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17", kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], gateway: 192.0.2.1/24}"}}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
