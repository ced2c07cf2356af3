why: >-
  The address of a deleted Service stays until the router has removed its mappings. Tunnels between the nodes may end there.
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
      - {kind: Node, metadata: {name: n1, annotations: {flannel.alpha.coreos.com/public-ip: 192.0.2.10}}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      openPorts: {192.0.2.10: all}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: web}}
    plan:
      configured: {eth0: [192.0.2.10]}
      openPorts: {192.0.2.10: all}
