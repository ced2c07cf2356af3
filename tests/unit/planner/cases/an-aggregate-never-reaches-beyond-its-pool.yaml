why: The rest of 192.0.2.0/24 may belong to other pools or to the control plane, which this peer must not learn of.
steps:
  - given:
      - pools:
          pool-public: "{addresses: 192.0.2.16/28, announce: bgp, aggregation: 24}"
          peer-tor: "{address: 198.51.100.254, as: 65001}"
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.20}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      peerRoutes: {198.51.100.254: {192.0.2.16/28: {}}}
