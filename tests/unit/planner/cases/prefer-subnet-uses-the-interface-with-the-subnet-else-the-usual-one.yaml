why: >-
  MetalLB answers on all interfaces, or on all listed ones, so an imported pool has to find its network by the subnet. An address
  in no subnet is still announced, unlike with "auto".
steps:
  - given:
      - {link: {name: eth1}}
      - {link: {name: eth2}}
      - {address: {link: eth1, address: 198.51.100.5/24}}
      - {pools: {pool-a: "{addresses: [198.51.100.96/28, 203.0.113.96/28], interface: prefer-subnet}"}}
      - kind: Service
        metadata: {namespace: shop, name: near, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.100}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/near: [n1], shop/far: [n1]}}
    plan:
      vips:
        eth0: {default: [], "default@pool:a": [203.0.113.100]}
        eth1: {"default@pool:a@198.51.100.0/24": [198.51.100.100]}
      problems: []
  # With names, the first stands in for the interface for Services.
  - given:
      - {pools: {pool-a: "{addresses: [198.51.100.96/28, 203.0.113.96/28], interface: [prefer-subnet, eth7, eth2, eth1]}"}}
    plan:
      vips:
        eth0: {default: []}
        eth1: {"default@pool:a@198.51.100.0/24": [198.51.100.100]}
        eth2: {"default@pool:a": [203.0.113.100]}
  # An interface that is not listed is never used.
  - given:
      - {pools: {pool-a: "{addresses: [198.51.100.96/28, 203.0.113.96/28], interface: [prefer-subnet, eth2, eth0]}"}}
    plan:
      vips:
        eth0: {default: []}
        eth2: {"default@pool:a": [198.51.100.100, 203.0.113.100]}
