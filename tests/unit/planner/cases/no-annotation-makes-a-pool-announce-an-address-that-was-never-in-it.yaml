why: >-
  Tenants can write every annotation. Only the status counts, and only for the addresses that it names. A gateway is
  never announced.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17", kube-vip.io/allocated-from-pool: dmz}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/web: [n1]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], announce: layer2}"}}
    plan:
      vips: {eth0: {default: []}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.18", kube-vip.io/announced-by-pool: "192.0.2.18"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
    plan:
      vips: {eth0: {default: []}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.18", kube-vip.io/announced-by-pool: "192.0.2.18"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.18", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
    plan:
      vips: {eth0: {default: []}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], gateway: 192.0.2.17/24}"}}
    plan:
      vips: {eth0: {default: []}}
