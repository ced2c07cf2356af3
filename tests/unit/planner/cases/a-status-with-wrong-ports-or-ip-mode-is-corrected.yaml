why: >-
  The status is compared as a whole. An old port (`web`) or the mode `Proxy` (`old`) misleads its
  readers, for example kube-proxy. The announcing node is right already and is not written.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 8080, protocol: TCP}]}]}}
      - kind: Service
        metadata:
          namespace: shop
          name: old
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/vipHost: n1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.11, ipMode: Proxy, ports: [{port: 80, protocol: TCP}]}]}}
      - {endpoints: {shop/web: [n1], shop/old: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10, 192.0.2.11]}}}
      - {announced: {eth0: [192.0.2.10, 192.0.2.11]}}
    plan:
      statuses:
        shop/old: {ingress: [192.0.2.11], ports: [80/TCP], ipMode: VIP, node: null}
        shop/web: {ingress: [192.0.2.10], ports: [80/TCP], ipMode: VIP, node: null}
