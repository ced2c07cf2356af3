why: >-
  Two nodes must not have the address, and the new Service has not asked to be reachable from outside.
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
      - {endpoints: {shop/web: [n1]}}
    plan:
      portMappings: {}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: web}}
      - kind: Service
        metadata:
          namespace: shop
          name: db
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/db: [n1]}}
    plan:
      portMappings: {}
      configured: {}
  - given:
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": remove}
      configured: {}
