why: >-
  The control plane, addresses outside named pools and bgp_aggregate are for the peer of the settings alone. A pool with `peers`
  goes to these and no other, and its attributes replace those of the Service. A pool without `peers` goes to all.
config:
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  bgp_aggregate: 203.0.113.0/24
  cp_enable: true
  address: 192.0.2.240
  vip_interface: lo
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [192.0.2.240]}
      - {address: {link: lo, address: 192.0.2.240/32, ours: true}}
      - {apiServer: healthy}
      - pools:
          pool-one: "{addresses: 192.0.2.0/27, announce: bgp, peers: [a], aggregation: 28, communities: [no-export], local-preference: 50}"
          pool-all: "{addresses: 203.0.113.0/28, announce: bgp}"
          pool-silent: "{addresses: 192.0.2.64/28, announce: none}"
          peer-a: "{address: 198.51.100.251, as: 65001}"
          peer-b: "{address: 198.51.100.252, as: 65001}"
      - kind: Service
        metadata: {namespace: shop, name: one, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, bgp.kube-vip.io/communities: blackhole}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/one: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: all, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/all: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: silent, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.70}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/silent: [n1]}}
      - kind: Service
        metadata: {namespace: shop, name: other, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.200}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/other: [n1]}}
    plan:
      routes: {192.0.2.200/32: {}, 192.0.2.240/32: {}, 203.0.113.0/24: {}}
      peerRoutes:
        198.51.100.251: {192.0.2.0/28: {localPreference: 50, communities: [no-export]}, 203.0.113.10/32: {}}
        198.51.100.252: {203.0.113.10/32: {}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: one}}
    plan:
      peerRoutes:
        198.51.100.251: {203.0.113.10/32: {}}
        198.51.100.252: {203.0.113.10/32: {}}
