why: >-
  A tenant may have asked for the address before the node was there, and can name any node in an annotation.
steps:
  - given:
      - {nodeAddresses: {n2: [192.0.2.12]}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/vipHost: n3}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {nodeAddresses: {n2: [192.0.2.12], n3: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: []}}
