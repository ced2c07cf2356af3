why: >-
  kube-proxy can send a port of an address to one Service only. A Service that has the address in its
  status wins, then the first one by name (step 2). The warning for the other one says why it is not
  announced.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/a: [n1], shop/b: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      services: {default: [shop/b]}
      warnings: {shop/a: {reason: AddressTaken, mentions: shop/b}}
      conditions: {shop/a: False AddressTaken, shop/b: True Announced}
      notAnnounced: {shop/a: addressTaken}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    seconds: 1 # a status that was written waits for others
    plan:
      services: {default: [shop/a]}
      warnings: {shop/b: {reason: AddressTaken, mentions: shop/a}}
      conditions: {shop/a: True Announced, shop/b: False AddressTaken}
      notAnnounced: {shop/b: addressTaken}
