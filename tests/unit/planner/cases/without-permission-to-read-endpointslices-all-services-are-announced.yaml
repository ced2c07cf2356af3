why: >-
  RBAC forbids to read EndpointSlices. Services are announced as if they had endpoints; with
  externalTrafficPolicy Local (`b`) every node is a candidate.
start: empty
steps:
  - given:
      - {link: {name: eth0}}
      - {defaultRoute: eth0}
      - {listed: [Services]}
      - {forbidden: [EndpointSlices]}
      - {listed: [Nodes, interfaces]}
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
    plan:
      vips: {eth0: {192.0.2.11: [192.0.2.11], default: [192.0.2.10]}}
      candidates: {}
