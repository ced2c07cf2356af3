why: >-
  It belongs to the router, also where addresses are taken from the status.
config: {enable_upnp: true, disable_service_updates: true}
steps:
  - given:
      - {nodeAddresses: {n2: [192.0.2.1]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/forwardUPNP: "true"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer:
            ingress:
              - {ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}
              - {ip: 203.0.113.1, ipMode: Proxy, ports: [{port: 80, protocol: TCP}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
