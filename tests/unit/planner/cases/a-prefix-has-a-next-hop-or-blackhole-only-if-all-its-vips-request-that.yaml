why: >-
  192.0.2.0/24 covers two Services, of which only one requests that routers drop
  its traffic and use another next hop. 203.0.113.0/24 covers such a Service and the control-plane
  address. The needs of the others win; communities are kept within a namespace. Both Services in 198.18.0.0/24
  request the same and get it.
config:
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  bgp_aggregate: 192.0.2.0/24,198.18.0.0/24,203.0.113.0/24
  cp_enable: true
  address: 203.0.113.40
  vip_interface: lo
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [203.0.113.40]}
      - {address: {link: lo, address: 203.0.113.40/32, ours: true}}
      - {apiServer: healthy}
      - kind: Service
        metadata:
          namespace: shop
          name: attacked
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            bgp.kube-vip.io/communities: "65000:1,blackhole"
            bgp.kube-vip.io/next-hop: 198.51.100.7
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: mail
          annotations:
            kube-vip.io/loadbalancerIPs: 203.0.113.11
            bgp.kube-vip.io/communities: "65000:1,blackhole"
            bgp.kube-vip.io/next-hop: 198.51.100.7
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: one
          annotations:
            kube-vip.io/loadbalancerIPs: 198.18.0.1
            bgp.kube-vip.io/communities: "65000:1,blackhole"
            bgp.kube-vip.io/next-hop: 198.51.100.7
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: two
          annotations:
            kube-vip.io/loadbalancerIPs: 198.18.0.2
            bgp.kube-vip.io/communities: "65000:1,blackhole"
            bgp.kube-vip.io/next-hop: 198.51.100.7
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/attacked: [n1], shop/web: [n1], shop/mail: [n1], shop/one: [n1], shop/two: [n1]}}
    plan:
      routes:
        192.0.2.0/24: {communities: [65000:1]}
        198.18.0.0/24: {nextHop: 198.51.100.7, communities: [65000:1, blackhole]}
        203.0.113.0/24: {}
