why: >-
  An operator removes the annotations, and then the address in the spec. The cloud provider writes them again only once a minute.
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          labels: {implementation: kube-vip}
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.10, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}}
        spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.10, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: web, labels: {implementation: kube-vip}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    seconds: 65
    plan:
      vips: {eth0: {default: []}, eth1: {default@eth1: [192.0.2.10]}}
