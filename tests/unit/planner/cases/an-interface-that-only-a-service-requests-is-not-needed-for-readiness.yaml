why: >-
  Otherwise any tenant could make every node unready.
steps:
  - given:
      - {link: {name: eth1, up: false}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      requestedInterfaces: [eth1]
      health: healthy
