why: >-
  With all nodes in one subnet nothing changes (step 1). With two subnets each has a group, and an address in neither stays
  in the default group; n3 is heard and has published nothing (step 2). When kube-vip is gone from a subnet, its group keeps
  its name and is open to all nodes: by the Leases (step 3), or by hellos on this segment (step 4), also beside the
  Lease of a removed node (step 5).
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: c, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1], shop/c: [n1]}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.0.0/16}}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 198.51.100.10, 203.0.113.10]}}
      candidates: {}
  - given:
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n4: 198.51.100.0/24}}}
    plan:
      vips:
        eth0: {default: [203.0.113.10], "default@in:192.0.2.0/24": [192.0.2.10], "default@in:198.51.100.0/24": [198.51.100.10]}
      candidates:
        "default@in:192.0.2.0/24": {n1: healthy, n2: healthy, n3: healthy}
        "default@in:198.51.100.0/24": {n3: healthy, n4: healthy}
  - given:
      - subnets:
          nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 192.0.2.0/24, n4: 198.51.100.0/24}
          expired: [198.51.100.0/24]
    plan:
      services: {default: [shop/c], "default@in:192.0.2.0/24": [shop/a], "default@in:198.51.100.0/24": [shop/b]}
      candidates: {"default@in:192.0.2.0/24": {n1: healthy, n2: healthy, n3: healthy}}
  - given:
      - {kind: Node, metadata: {name: n3, labels: {rack: b}}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}}}
      - {heard: [n2]}
    plan:
      candidates: {"default@in:192.0.2.0/24": {n1: healthy, n2: healthy}}
  - given:
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24, removed: 198.51.100.0/24}}}
    plan:
      candidates: {"default@in:192.0.2.0/24": {n1: healthy, n2: healthy}}
