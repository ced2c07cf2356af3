why: >-
  Before Kubernetes 1.30 the API server drops `ipMode`, so the router's address would be taken for one of the Service.
config: {enable_upnp: true}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/forwardUPNP: "true"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
      - {router: {"192.0.2.10:80/TCP": {forwards: "203.0.113.1:80"}}}
    plan:
      statuses: {shop/web: {ingress: null, portMappings: "192.0.2.10:80/TCP PCP 80"}}
