why: >-
  The annotation `kube-vip.io/ignore: "true"` leaves the Service and its status to another program.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/ignore: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {}
