why: >-
  A Service with both `kube-vip.io/leaseName` and `kube-vip.io/forcePerServiceElection` stays in its
  group. The original kube-vip would elect its owner by the same Lease.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/leaseName: red
            kube-vip.io/forcePerServiceElection: "true"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/a: [n1]}}
    plan:
      vips: {eth0: {shop/red: [192.0.2.10], default: []}}
