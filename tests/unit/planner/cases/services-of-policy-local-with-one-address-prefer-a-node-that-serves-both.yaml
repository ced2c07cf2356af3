why: >-
  Step 1: n2 serves both, although the endpoint of `b` there is terminating. Step 2: no node serves
  both, so every node that serves one of them is a candidate.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: a, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 81}]}
      - {endpoints: {shop/a: [n1, n2]}}
      - kind: EndpointSlice
        metadata: {namespace: shop, name: b-1, labels: {kubernetes.io/service-name: b}}
        endpoints: [{nodeName: n2, conditions: {ready: false, serving: true, terminating: true}}, {nodeName: n3}]
    plan:
      candidates: {192.0.2.10: {n2: excluded}}
  - given:
      - {endpoints: {shop/b: [n3]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy, n2: healthy, n3: healthy}}
