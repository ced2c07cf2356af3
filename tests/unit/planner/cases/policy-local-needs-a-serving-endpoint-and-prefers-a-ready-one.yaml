why: >-
  All EndpointSlices count. n1 and n4 have ready endpoints in the second one, n2 only a terminating
  one that still serves, and n3 none that serves. kube-proxy uses terminating endpoints only if there
  are no others.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        endpoints:
          - {nodeName: n1, conditions: {ready: false, serving: true, terminating: true}}
          - {nodeName: n2, conditions: {ready: false, serving: true, terminating: true}}
          - {nodeName: n3, conditions: {ready: false, serving: false}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-2, labels: {kubernetes.io/service-name: web}}
        endpoints: [{nodeName: n1}, {nodeName: n4}]
    plan:
      candidates: {192.0.2.10: {n1: healthy, n2: excluded, n4: healthy}}
