why: >-
  The lease of the deleted Service is kept until the router has answered. The address whose lease
  has expired goes at once.
config: {enable_upnp: true}
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: gone
          uid: gone
          annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0, kube-vip.io/forwardUPNP: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: over
          uid: over
          annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0, kube-vip.io/forwardUPNP: "true"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/gone: [n1], shop/over: [n1]}}
      - {leased: {gone: [192.0.2.10], over: [192.0.2.11]}}
      - {owned: {eth0: {default: [192.0.2.10, 192.0.2.11]}}}
      - {announced: {eth0: [192.0.2.10, 192.0.2.11]}}
    plan:
      portMappings: {"192.0.2.10:80/TCP": 3600s, "192.0.2.11:80/TCP": 3600s}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: gone}}
      - {leased: {gone: [192.0.2.10], over: expired}}
    plan:
      configured: {eth0: [192.0.2.10]}
      dhcp: {vip-gone: held for gone, vip-over: held for over}
  - given: []
    seconds: 16
    plan:
      configured: {}
      dhcp: {vip-over: held for over}
