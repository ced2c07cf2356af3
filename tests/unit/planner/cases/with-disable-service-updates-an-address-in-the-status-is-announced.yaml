why: >-
  Another controller writes addresses into the status alone. Step 1: the addresses of the nodes are not
  known yet. Step 2: k3s has written such an address into the status of `traefik`, and it stays with its
  node. A Service that requests an address has that one.
config: {disable_service_updates: true}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.60}]}}
      - kind: Service
        metadata: {namespace: kube-system, name: traefik}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.11}, {ip: 192.0.2.12}]}}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.61}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.62}]}}
      - {endpoints: {shop/web: [n1], kube-system/traefik: [n1], shop/mail: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.61]}}
  - given:
      - {nodeAddresses: {n2: [192.0.2.11, 192.0.2.12]}}
    plan:
      vips: {eth0: {default: [192.0.2.60, 192.0.2.61]}}
      statuses: {}
      warnings: {}
