why: >-
  n2 takes over the default group, but has no pod of `mail`. The route to that stays until the next process
  of this node is there. A node that is heard on another network only cannot take a group over (step 2).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_leaderelection: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
      - {owned: {eth0: {default: [], 192.0.2.11: []}}}
      - {shutdown: true}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.11/32: {}}
      soleVips: [192.0.2.11]
  - given:
      - {heardOn: {n4: [eth1]}}
    plan:
      soleVips: [192.0.2.10, 192.0.2.11]
