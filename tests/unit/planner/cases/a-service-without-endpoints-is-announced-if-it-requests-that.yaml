why: >-
  `a` has the annotation `kube-vip.io/allow-reconcile-without-endpoints` and no endpoint. `b` does not
  have the annotation. With externalTrafficPolicy Local (`c`) no node could serve it.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: a
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/allow-reconcile-without-endpoints: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: b, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: c
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12, kube-vip.io/allow-reconcile-without-endpoints: "true"}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
