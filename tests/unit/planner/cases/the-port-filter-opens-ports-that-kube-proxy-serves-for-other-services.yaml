why: >-
  kube-proxy also serves an address for a Service without endpoints, for one that lists it in
  `externalIPs`, and for one of another class that has it in its status, so their ports are open. It
  ignores a Service without a cluster IP, whose port would lead to the node. Step 2 removes the field.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: idle, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - kind: Service
        metadata: {namespace: shop, name: foreign}
        spec: {type: LoadBalancer, loadBalancerClass: example.com/other, ports: [{port: 82}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10}]}}
      - kind: Service
        metadata: {namespace: shop, name: mail}
        spec: {type: ClusterIP, clusterIPs: [10.96.0.9], externalIPs: [192.0.2.10, 192.0.2.99], ports: [{port: 25}]}
      - kind: Service
        metadata: {namespace: shop, name: headless}
        spec: {type: ClusterIP, clusterIPs: [None], externalIPs: [192.0.2.10], ports: [{port: 22}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      openPorts: {192.0.2.10: [25/TCP, 80/TCP, 81/TCP, 82/TCP]}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: mail}
        spec: {type: ClusterIP, clusterIPs: [10.96.0.9], ports: [{port: 25}]}
    plan:
      openPorts: {192.0.2.10: [80/TCP, 81/TCP, 82/TCP]}
