why: >-
  An endpoint that does not serve is of no use: its node would drop the packets.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        endpoints: [{nodeName: n1, conditions: {ready: false, serving: false}}]
    plan:
      vips: {eth0: {default: []}}
