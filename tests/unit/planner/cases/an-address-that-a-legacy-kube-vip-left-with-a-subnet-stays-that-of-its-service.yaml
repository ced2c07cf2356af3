why: >-
  It looks like an address of the node. A new Service does not get one, and the node of its pods says so.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {address: {link: eth0, address: 192.0.2.10/24}}
      - {address: {link: eth0, address: 192.0.2.11/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - kind: Service
        metadata: {namespace: shop, name: new, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/new: [n1]}}
    plan:
      services: {default: [shop/web]}
      warnings: {shop/new: {reason: AddressTaken}}
      conditions: {}
      notAnnounced: {shop/new: addressTaken}
