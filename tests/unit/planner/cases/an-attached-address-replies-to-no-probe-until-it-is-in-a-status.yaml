why: >-
  A node that lacks the subnet of a new address attaches it at once. Its reply would reach the node that probes through a router with
  proxy ARP. That holds also with the port filter off. A second Service does not make a working address new (step 3).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, bgp_attach_ip_to_interface: true, enable_service_security: false}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      routes: {192.0.2.10/32: {}}
      configured: {eth0: [192.0.2.10]}
      silentToProbes: [192.0.2.10]
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP}]}}
    plan:
      configured: {eth0: [192.0.2.10]}
      silentToProbes: []
  - given:
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/mail: [n1]}}
    plan:
      configured: {eth0: [192.0.2.10]}
      silentToProbes: []
