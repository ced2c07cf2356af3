why: >-
  A tenant must not connect the nodes to any VLAN of the trunk. Incoming connections work without it, and an Event names the
  setting.
config: {svc_vlans: eth0.200}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.11
            kube-vip.io/serviceVLAN: eth0.100
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.11]}}
      vlans: [eth0.200]
      warnings:
        shop/web: {reason: FeatureUnsupported, mentions: kube-vip.io/serviceInterface}
      conditions: {}
      notAnnounced: {}
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth0, vlan: 100}"}}
      - {link: {name: eth0.100}}
    plan:
      vips: {eth0: {default: []}, eth0.100: {default@eth0.100: [192.0.2.11]}}
      warnings: {}
  - given:
      - {pools: {range-global: 192.0.2.10-192.0.2.20}}
    plan:
      vips: {eth0: {default: [192.0.2.11]}}
      warnings:
        shop/web: {reason: FeatureUnsupported, mentions: svc_vlans}
      conditions: {}
      notAnnounced: {}
  - given:
      - {link: {name: eth0.200}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.11
            kube-vip.io/serviceInterface: eth1
            kube-vip.io/serviceVLAN: eth0.200
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: []}, eth0.200: {default@eth0.200: [192.0.2.11]}}
      warnings: {}
  - given:
      - {pools: {pool-dmz: "{addresses: 203.0.113.96/28, interface: eth0, vlan: 200, gateway: 203.0.113.1/24}"}}
      - {address: {link: eth0.200, address: 203.0.113.11/24, ours: false}}
      - {owned: {eth0.200: {default@eth0.200: [192.0.2.11]}}}
    plan:
      warnings: {shop/web: {reason: OutsideSubnets GatewayNotUsed, mentions: eth0.200}}
      conditions: {}
      notAnnounced: {}
