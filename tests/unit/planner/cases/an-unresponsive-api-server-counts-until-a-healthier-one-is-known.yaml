why: >-
  An API server that does not answer may only be busy. The route to it stays (step 1) until another
  node has a healthier one (step 2).
config:
  svc_enable: false
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
steps:
  - given:
      - {link: {name: lo, ethernet: false}}
      - {address: {link: lo, address: 192.0.2.40/32, ours: true}}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: unresponsive}
    plan:
      controlPlaneHealth: unresponsive
      routes: {192.0.2.40/32: {}}
  - given:
      - {healthierNodes: {eth0: [n2]}}
    plan:
      routes: {}
