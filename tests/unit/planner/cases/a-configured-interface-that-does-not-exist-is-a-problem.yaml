why: >-
  If an interface is configured, the default route is not used instead: a typing error must not move
  addresses elsewhere. When the interface appears (step 2), it is used.
config: {vip_servicesinterface: eth1}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {}
      problems: [interface eth1 is missing]
  - given:
      - {link: {name: eth1}}
    plan:
      vips: {eth1: {default: [192.0.2.10]}}
      problems: []
