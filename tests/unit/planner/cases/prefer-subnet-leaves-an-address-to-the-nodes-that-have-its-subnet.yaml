why: >-
  A node without the second network must not take the address on its default interface, where no client finds it. The group has
  one name on nodes with and without the subnet.
steps:
  - given:
      - {link: {name: eth1}}
      - {pools: {pool-a: "{addresses: 203.0.113.96/28, interface: prefer-subnet}"}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 203.0.113.0/24, n3: 192.0.2.0/24}}}
    plan:
      candidates: {"default@pool:a@auto:203.0.113.0/24": {n2: healthy}}
  - given:
      - {pools: {pool-a: "{addresses: 203.0.113.96/28, interface: [prefer-subnet, eth0, eth1]}"}}
    plan:
      candidates: {"default@pool:a@auto:203.0.113.0/24": {n2: healthy}}
  - given:
      - {address: {link: eth0, address: 203.0.113.5/24}}
      - {subnets: {nodes: {n1: 203.0.113.0/24, n2: 203.0.113.0/24, n3: 192.0.2.0/24}}}
    plan:
      candidates: {"default@pool:a@auto:203.0.113.0/24": {n1: healthy, n2: healthy}}
