why: >-
  A route would take the clients of a host that has the address. The owner of the default group probes it (step 2), and
  goes on until that host has gone (step 4). An address of another subnet waits for nothing.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: new, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2], shop/new: [n2]}}
    plan:
      routes: {192.0.2.11/32: {}}
      probes: []
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      routes: {192.0.2.11/32: {}}
      probes: [198.51.100.10]
      statuses: {shop/new: {ingress: [192.0.2.11]}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: new}}
      - {probed: {198.51.100.10: true}}
    plan:
      routes: {}
      probes: [198.51.100.10]
      statuses: {}
      warnings: {shop/web: {reason: AddressConflict, mentions: another host answers for 198.51.100.10}}
      delayedWarnings: {}
      conditions: {shop/web: False AddressConflict}
      notAnnounced: {shop/web: notReady}
  - given:
      - {probed: {198.51.100.10: false}}
    plan:
      routes: {198.51.100.10/32: {}}
      statuses: {shop/web: {ingress: [198.51.100.10]}}
      warnings: {}
