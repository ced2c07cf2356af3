why: >-
  kube-proxy would send the traffic of a node, an API server or another Service to its pods.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {nodeAddresses: {n2: [192.0.2.2]}}
      - {apiServerAddresses: [192.0.2.3]}
      - {clusterIps: {default/kubernetes: [10.96.0.1]}}
      - kind: Service
        metadata: {namespace: shop, name: node, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.2}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: api, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.3}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: cluster, annotations: {kube-vip.io/loadbalancerIPs: 10.96.0.1}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: broadcast, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.255}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/node: [n1], shop/api: [n1], shop/cluster: [n1], shop/broadcast: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {}
      warnings:
        shop/node: {reason: AddressTaken, mentions: a node}
        shop/api: {reason: AddressTaken, mentions: an API server}
        shop/cluster: {reason: AddressTaken, mentions: cluster IP}
        shop/broadcast: {reason: AddressTaken, mentions: broadcast}
      conditions: {shop/api: False AddressTaken, shop/broadcast: False AddressTaken, shop/cluster: False AddressTaken, shop/node: False AddressTaken}
      notAnnounced: {shop/api: addressTaken, shop/broadcast: addressTaken, shop/cluster: addressTaken, shop/node: addressTaken}
