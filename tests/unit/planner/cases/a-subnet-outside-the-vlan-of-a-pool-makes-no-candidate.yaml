why: n2 has the subnet on eth0, where the pool is not announced. That must not exclude the nodes that have the VLAN.
steps:
  - given:
      - {link: {name: eth1}}
      - {link: {name: eth1.200}}
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth1, vlan: 200}"}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 203.0.113.0/24, n3: 192.0.2.0/24}}}
    plan:
      vips: {eth0: {default: []}, eth1.200: {"default@pool:dmz": [203.0.113.100]}}
      candidates: {}
