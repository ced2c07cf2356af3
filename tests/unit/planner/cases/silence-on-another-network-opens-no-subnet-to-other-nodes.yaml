why: >-
  n4 is in another rack, and shares only the network of eth1 with this node. When its hellos stop there, it may still announce
  the addresses of its subnet, so only its Lease counts.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {kind: Node, metadata: {name: n4, labels: {rack: b}}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n4: 198.51.100.0/24}}}
      - {heardOn: {n2: [eth0, eth1], n4: [eth1]}}
    plan:
      candidates: {"default@in:198.51.100.0/24": {n4: healthy}}
  - given:
      - {heard: [n2]}
    plan:
      candidates: {"default@in:198.51.100.0/24": {n4: healthy}}
