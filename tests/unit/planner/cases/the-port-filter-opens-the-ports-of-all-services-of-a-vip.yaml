why: >-
  By default, every VIP that some node announces is open at the ports of its
  Services, by protocol; here, two Services share one. An edited port (step 2) replaces the old one.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10"}}
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}, {port: 443}]}
      - {endpoints: {shop/dns: [n1], shop/web: [n1]}}
    plan:
      openPorts: {192.0.2.10: [80/TCP, 443/TCP, 53/UDP], 2001:db8::10: [53/UDP]}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 8080}]}
    plan:
      openPorts: {192.0.2.10: [8080/TCP, 53/UDP], 2001:db8::10: [53/UDP]}
