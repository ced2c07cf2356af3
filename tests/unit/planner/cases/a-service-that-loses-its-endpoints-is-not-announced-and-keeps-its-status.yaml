why: >-
  Without endpoints there is nothing to reach. The status stays, as in kube-vip: DNS and users rely on
  it, and the endpoints are likely to return.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {endpoints: {shop/web: []}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {}
  - given:
      - {deleted: {kind: EndpointSlice, namespace: shop, name: web-1}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {}
