why: >-
  Without a configured interface, VIPs are on the interface of the default route. When that changes,
  nothing is left on the old one (step 2). While there is none, they stay (step 3).
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {defaultRoute: eth1}
    plan:
      vips: {eth1: {default: [192.0.2.10]}}
  - given:
      - {defaultRoute: null}
    plan:
      vips: {eth1: {default: [192.0.2.10]}}
      problems: []
