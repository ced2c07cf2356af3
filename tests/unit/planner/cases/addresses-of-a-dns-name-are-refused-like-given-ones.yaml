why: >-
  A name leads to the control-plane address, to the address and port of another Service, or to an address that no node can
  answer for. The warnings are those of Services that name these addresses themselves.
config: {cp_enable: true, address: 192.0.2.40}
steps:
  - given:
      - {controlPlaneAddresses: [192.0.2.40]}
      - kind: Service
        metadata: {namespace: shop, name: api, annotations: {kube-vip.io/loadbalancerIPs: api.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: first, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: second, annotations: {kube-vip.io/loadbalancerIPs: second.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: loop, annotations: {kube-vip.io/loadbalancerIPs: loop.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/api: [n1], shop/first: [n1], shop/second: [n1], shop/loop: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {lookedUp: {api.example.com: [192.0.2.40], second.example.com: [192.0.2.10], loop.example.com: [0.0.0.0]}}
    plan:
      services: {default: [shop/first], controlPlane: []}
      warnings:
        shop/api: {reason: AddressTaken, mentions: 192.0.2.40 is the control-plane address}
        shop/second: {reason: AddressTaken, mentions: shop/first}
        shop/loop: {reason: AddressInvalid, mentions: "loop.example.com: 0.0.0.0"}
      conditions: {shop/api: False AddressTaken, shop/loop: False AddressInvalid, shop/second: False AddressTaken}
      notAnnounced: {shop/api: addressTaken, shop/loop: addressInvalid, shop/second: addressTaken}
