why: >-
  As in kube-vip, an endpoint that is not ready keeps the address, so that it does not flap during a
  rollout.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        endpoints: [{nodeName: n1, conditions: {ready: false, serving: false}}]
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
