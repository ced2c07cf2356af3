why: >-
  A group stays on one node, but externalTrafficPolicy Local needs a node with a serving endpoint: `a`
  moves alone. `b` has an invalid Lease name and is in the default group. The owner of the default
  group sends the warnings.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/leaseName: red}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: b
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/leaseName: Red Lease}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1], shop/b: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {192.0.2.10: [192.0.2.10], default: [192.0.2.11]}}
      warnings: {shop/a: {reason: LeaseNameIgnored}, shop/b: {reason: LeaseNameIgnored}}
      conditions: {}
      notAnnounced: {}
