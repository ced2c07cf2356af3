why: >-
  A Service that the cloud provider has accepted counts as an outage. A request that was never granted does not.
config: {tenant_isolation: true}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          labels: {implementation: kube-vip}
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
      - kind: Service
        metadata:
          namespace: shop
          name: greedy
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.18"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], announce: layer2}"}}
    plan:
      vips: {eth0: {default: []}}
      withheldVips: [192.0.2.17]
      problems: []
