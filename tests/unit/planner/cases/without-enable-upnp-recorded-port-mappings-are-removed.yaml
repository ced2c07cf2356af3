why: >-
  The annotation alone must not publish a Service. Entries for other addresses are not acted on: users can write them.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/forwardUPNP: "true"
            kube-vip.io/port-mappings: 192.0.2.10:80/TCP PCP 80, 192.0.2.11:80/TCP PCP 80
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer:
            ingress:
              - {ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}
              - {ip: 203.0.113.1, ipMode: Proxy, ports: [{port: 80, protocol: TCP}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": remove}
      warnings: {shop/web: {reason: PortMappingIgnored, mentions: enable_upnp}}
      conditions: {shop/web: True PortMappingIgnored}
      notAnnounced: {}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
  - given:
      - {router: {"192.0.2.10:80/TCP": removed}}
    plan:
      statuses: {shop/web: {portMappings: ""}}
