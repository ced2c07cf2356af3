why: >-
  A tenant must not move an address of the DMZ to another network, also not by sharing it. The group keeps its name through
  edits of the pool, and the gateway is a witness on the interface that has the addresses.
steps:
  - given:
      - {link: {name: eno2}}
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: [eth1, eno2], gateway: 203.0.113.1/24}"}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100, kube-vip.io/serviceInterface: eth0}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: team
          name: mail
          annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.100}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n2], team/mail: [n2]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}, eno2: {"default@pool:dmz": [203.0.113.100]}}
      services: {default: [], "default@pool:dmz": [shop/web, team/mail]}
      poolGateways: {eno2: [203.0.113.1]}
      warnings: {shop/web: {reason: InterfaceIgnored, mentions: pool dmz}}
      conditions: {shop/web: False NotAnnounced, team/mail: False NotAnnounced}
      notAnnounced: {shop/web: notReady, team/mail: notReady}
  - given:
      - {owned: {eth0: {default: []}, eno2: {"default@pool:dmz": [203.0.113.100]}}}
      - {announced: {eno2: [203.0.113.100]}}
      - {address: {link: eno2, address: 203.0.113.11/24}}
    plan:
      warnings: {shop/web: {reason: InterfaceIgnored}}
      conditions: {shop/web: True InterfaceIgnored, team/mail: True Announced}
      notAnnounced: {}
  - given:
      - {link: {name: eth1}}
    plan:
      vips: {eth0: {default: []}, eth1: {"default@pool:dmz": [203.0.113.100]}}
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth1, vlan: 200, gateway: 203.0.113.1/24}"}}
    plan:
      vips: {eth0: {default: []}}
  - given:
      - {link: {name: eth1.200}}
    plan:
      vips: {eth0: {default: []}, eth1.200: {"default@pool:dmz": [203.0.113.100]}}
      poolGateways: {eth1.200: [203.0.113.1]}
