why: >-
  No node announces it, so no owner would correct them.
steps:
  - given:
      - {pools: {range-global: 192.0.2.100-192.0.2.110}}
      - {owned: {eth0: {default: []}}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.17
            kube-vip.io/announced-by-pool: 192.0.2.17
            kube-vip.io/egress: "true"
            kube-vip.io/egress-ports: '{"192.0.2.17":{"n2":[16384]}}'
            kube-vip.io/active-endpoint: 10.244.2.2
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/web: [n2]}}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/active-endpoint: null}}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.17
            kube-vip.io/announced-by-pool: 192.0.2.17
            kube-vip.io/egress-ports: '{"192.0.2.17":{"n2":[16384]}}'
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
    plan:
      statuses: {shop/web: {dhcp: {kube-vip.io/egress-ports: null}}}
