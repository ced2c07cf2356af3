why: >-
  Services still have such statuses, which releases up to 0.2.0 have stored.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: blue, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - kind: Service
        metadata: {namespace: shop, name: green, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/green: [n1]}}
    plan:
      services: {default: [shop/green]}
