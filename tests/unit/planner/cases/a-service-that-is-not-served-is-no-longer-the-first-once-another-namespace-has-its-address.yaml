why: >-
  Otherwise it could come back and move the address.
steps:
  - given:
      - kind: Service
        metadata: {namespace: lab, name: old, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.300}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {owned: {eth0: {default: []}}}
    plan:
      statuses: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      statuses: {lab/old: {ingress: null, shared: [192.0.2.10]}}
