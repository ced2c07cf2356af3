why: >-
  Routers would send clients to an API server that does not serve. Nodes in other racks do not hear
  this one, so it gives up the group by itself instead of waiting for a healthier node.
config:
  svc_enable: false
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  vip_leaderelection: true
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
steps:
  - given:
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: down}
    plan:
      routedVips: {eth0: {controlPlane: [192.0.2.40]}}
      candidates: {controlPlane: {}}
  - given:
      - {apiServer: healthy}
    plan:
      candidates: {}
