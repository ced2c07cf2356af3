why: >-
  The BGP sessions themselves tell routers that all routes will be withdrawn. Packets that are on
  their way are still served, so the control-plane address stays on its interface as well.
config:
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {address: {link: lo, address: 192.0.2.40/32, ours: true}}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: healthy}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {shutdown: true}
    plan:
      routes: {192.0.2.10/32: {}, 192.0.2.40/32: {}}
      configured: {lo: [192.0.2.40]}
