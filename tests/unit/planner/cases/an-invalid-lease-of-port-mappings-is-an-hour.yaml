why: >-
  A mistake in the lease must not close the port. kube-vip uses an hour as well; here an Event says so.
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
            kube-vip.io/upnp-lease-duration: 30m
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": 1800s}
      warnings: {}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/forwardUPNP: "true"
            kube-vip.io/upnp-lease-duration: soon
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": 3600s}
      warnings: {shop/web: {reason: PortMappingIgnored, mentions: upnp-lease-duration}}
      conditions: {shop/web: True PortMappingIgnored}
      notAnnounced: {}
