why: >-
  Two Services are in one aggregate, which gets the communities of both. An address outside has its
  own route.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, bgp_aggregate: 192.0.2.0/24}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10", bgp.kube-vip.io/communities: 65000:1}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: mail
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, bgp.kube-vip.io/communities: 65000:2}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.53}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1], shop/dns: [n1]}}
    plan:
      routes:
        192.0.2.0/24: {communities: [65000:1, 65000:2]}
        203.0.113.53/32: {}
        2001:db8::10/128: {communities: [65000:1]}
