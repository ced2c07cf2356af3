why: >-
  RBAC forbids to read Nodes. Services are announced as usual, and there may be other nodes (step 1).
  As soon as Nodes can be read, they count (step 2).
start: empty
steps:
  - given:
      - {link: {name: eth0}}
      - {defaultRoute: eth0}
      - {listed: [Services, EndpointSlices]}
      - {forbidden: [Nodes]}
      - {listed: [interfaces]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      health: healthy
      onlyNode: false
  - given:
      - {kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}
      - {listed: [Nodes]}
    plan:
      health: excluded
      onlyNode: true
