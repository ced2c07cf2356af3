why: >-
  A Service with many endpoints has several EndpointSlices. The address stays as long as one of them
  has an endpoint (step 2) and is withdrawn with the last (step 3).
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: other, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/other: [n1]}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-2, labels: {kubernetes.io/service-name: web}}
        endpoints: [{nodeName: n1}]
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11]}}
  - given:
      - {deleted: {kind: EndpointSlice, namespace: shop, name: web-1}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11]}}
  - given:
      - {deleted: {kind: EndpointSlice, namespace: shop, name: web-2}}
    plan:
      vips: {eth0: {default: [192.0.2.11]}}
