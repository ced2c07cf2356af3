why: >-
  A node cannot tell an address in a subnet that only other nodes have from one that needs no probe, so it has the route at once.
  It withdraws that when the node that writes the status has found a host with the address (step 2). The condition
  names only one address, so the route to the other one goes, too.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.11/32: {}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          conditions:
            - type: kube-vip.io/Ready
              status: "False"
              reason: AddressConflict
              message: "another host answers for 192.0.2.10: use another address"
              lastTransitionTime: "2026-01-01T00:00:00Z"
    plan:
      routes: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10}, {ip: 192.0.2.11}]}}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.11/32: {}}
