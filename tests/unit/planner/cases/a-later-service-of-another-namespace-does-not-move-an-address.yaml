why: >-
  Its interface and its policy have no effect on where the address is. It stays behind also when the first Service is
  deleted, as long as another one has the address in its status.
steps:
  - given:
      - {link: {name: eth1}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 25, protocol: TCP}]}]}
          conditions: [{type: kube-vip.io/SharedAddress, status: "True", reason: Shared, message: "first: 192.0.2.10", lastTransitionTime: "2026-01-01T00:00:00Z"}]
      - kind: Service
        metadata: {namespace: a-tenant, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/serviceInterface: eth1}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 81}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1], a-tenant/app: [n2]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      candidates: {}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: web}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      candidates: {}
