why: >-
  The addresses of a Service move together. A new IPv6 prefix must not cost it its IPv4 address, nor must a pool that
  takes over only one of them.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17,2001:db8::17", kube-vip.io/announced-by-pool: "192.0.2.17,2001:db8::17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}, {ip: "2001:db8::17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17,2001:db8::17"}
      - {endpoints: {shop/web: [n1]}}
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28, '2001:db8:2::/120'], announce: layer2}"}}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17, "2001:db8::17"]}}
  - given:
      - {pools: {pool-dmz: "{addresses: ['2001:db8::/120'], announce: layer2}", range-global: 192.0.2.16-192.0.2.31}}
    plan:
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17, "2001:db8::17"]}}
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.64/28], announce: layer2}", pool-new: "{addresses: [192.0.2.16/28, '2001:db8::/120'], announce: layer2}"}}
    plan:
      vips: {eth0: {default: [], "default@pool:new": [192.0.2.17, "2001:db8::17"]}}
