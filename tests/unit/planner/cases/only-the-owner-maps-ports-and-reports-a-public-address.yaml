why: >-
  A router maps ports only to the address that asks. An external address that is not public is of no use to clients. It waits for
  the first status, which shows whether the API server keeps `ipMode`.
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
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": 3600s}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
  - given:
      - {router: {"192.0.2.10:80/TCP": {forwards: "203.0.113.1:80"}}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10], portMappings: "192.0.2.10:80/TCP PCP 80"}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/forwardUPNP: "true"
            kube-vip.io/vipHost: n1
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10, 203.0.113.1], ipMode: [VIP, Proxy], portMappings: "192.0.2.10:80/TCP PCP 80"}}
  - given:
      - {router: {"192.0.2.10:80/TCP": {forwards: "100.64.0.1:80"}}}
    plan:
      statuses: {shop/web: {ingress: null, portMappings: "192.0.2.10:80/TCP PCP 80"}}
  - given:
      - {router: {"192.0.2.10:80/TCP": taken}}
    plan:
      warnings: {shop/web: {reason: PortMappingFailed, mentions: upnp-allow-other-port}}
      conditions: {shop/web: True Announced}
      notAnnounced: {}
