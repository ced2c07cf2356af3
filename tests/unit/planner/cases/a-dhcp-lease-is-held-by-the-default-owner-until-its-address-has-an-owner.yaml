why: >-
  Without an address there is no group to elect an owner for. Nothing is announced or written until
  there is a lease; then the lease follows its address.
config: {svc_election: true}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {leased: {web: no DHCP server answers}}
    plan:
      dhcp: {vip-web: held for web}
      vips: {eth0: {default: []}}
      statuses: {}
      warnings: {shop/web: {reason: AwaitsDHCP}}
      conditions: {shop/web: False NoAddress}
      notAnnounced: {shop/web: dhcp}
  - given:
      - {leased: {web: [192.0.2.10]}}
    plan:
      dhcp: {vip-web: standby for web}
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10]}}
      warnings: {}
  - given:
      - {owned: {eth0: {192.0.2.10: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      dhcp: {vip-web: held for web}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
