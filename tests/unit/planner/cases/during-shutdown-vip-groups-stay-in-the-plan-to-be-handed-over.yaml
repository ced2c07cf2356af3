why: >-
  A process that shuts down updates no status any more, but needs its groups to hand them over to
  other nodes.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
  - given:
      - {shutdown: true}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {}
