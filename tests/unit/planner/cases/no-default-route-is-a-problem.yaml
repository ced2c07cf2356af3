why: >-
  No interface is configured and none can be found. The user must name one; nothing is announced on a
  guess.
start: empty
steps:
  - given:
      - {link: {name: eth0}}
      - {defaultRoute: null}
      - {heard: [n2, n3]}
      - {listed: [Services, EndpointSlices, Nodes, interfaces]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {}
      problems: [no default route]
      mainGroups: {services: default}
