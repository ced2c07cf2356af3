why: >-
  With `disable_service_updates`, neither addresses nor the node are written, and nothing is removed.
  Warnings are still sent.
config: {disable_service_updates: true}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: dhcp, uid: dhcp, annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.99, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1], shop/dhcp: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
      - {leased: {dhcp: no DHCP server answers}}
    plan:
      statuses: {}
      warnings: {shop/dhcp: {reason: AwaitsDHCP}}
      conditions: {}
      notAnnounced: {shop/dhcp: dhcp}
