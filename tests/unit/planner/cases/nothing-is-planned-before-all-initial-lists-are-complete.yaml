why: >-
  A node that has just started does not know which Services exist, which of them have endpoints, how
  healthy it is and which interfaces it has. Decisions on half of this would be wrong.
start: empty
steps:
  - given:
      - {link: {name: eth0}}
      - {defaultRoute: eth0}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {listed: [Services]}
    plan:
      incomplete: true
      vips: {}
      mainGroups: {}
  - given:
      - {listed: [EndpointSlices]}
    plan:
      incomplete: true
      vips: {}
      mainGroups: {}
  - given:
      - {listed: [Nodes]}
    plan:
      incomplete: true
      vips: {}
      mainGroups: {}
  - given:
      - {listed: [interfaces]}
    plan:
      incomplete: false
      vips: {eth0: {default: [192.0.2.10]}}
      mainGroups: {services: default}
