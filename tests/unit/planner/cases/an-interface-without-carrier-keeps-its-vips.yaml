why: >-
  The election reacts to a lost carrier by itself, at once. If the groups changed as well, the node
  would have to discover everything again when the cable is back.
steps:
  - given:
      - {link: {name: eth0, up: false}}
      - {defaultRoute: eth0}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      problems: [interface eth0 is down]
