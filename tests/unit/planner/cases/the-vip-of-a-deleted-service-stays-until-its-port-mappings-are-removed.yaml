why: >-
  A router accepts the removal only from the VIP. If it does not answer, the address goes after 15 seconds.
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
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      configured: {}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: web}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": remove}
      configured: {eth0: [192.0.2.10]}
      vips: {eth0: {default: []}}
  - given:
      - {router: {"192.0.2.10:80/TCP": removed}}
    plan:
      configured: {}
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
      - {router: {}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": 3600s}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: web}}
    plan:
      configured: {eth0: [192.0.2.10]}
  - given: []
    seconds: 15
    plan:
      portMappings: {}
      configured: {}
