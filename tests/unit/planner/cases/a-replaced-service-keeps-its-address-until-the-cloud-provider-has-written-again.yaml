why: >-
  `kubectl replace` removes the annotations and the label that the cloud provider has written. Without a cloud provider the address goes
  after 90 seconds.
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          labels: {implementation: kube-vip}
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: web}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    seconds: 89
    plan:
      vips: {eth0: {default: []}, eth1: {default@eth1: [192.0.2.10]}}
  - given: []
    seconds: 2
    plan:
      vips: {eth0: {default: []}}
