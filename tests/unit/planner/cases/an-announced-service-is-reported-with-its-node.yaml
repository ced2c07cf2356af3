why: >-
  Step 1: the address is owned and not announced yet. Step 2: it is announced, and one write sets
  address and node. Step 3: both are there. Step 4: the address has moved here from n2, and only the
  node is written.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          resourceVersion: "100"
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
    plan:
      statuses: {}
  - given:
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10], node: n1, epoch: 1, resourceVersion: "100"}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
    plan:
      statuses: {}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/vipHost: n2}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
    plan:
      statuses: {shop/web: {ingress: null, node: n1}}
