why: >-
  Nothing happens before the API server of this host is healthy (step 1). Then the address is
  configured on lo (step 2), and announced when the kernel has it (step 3). When the API server is
  down, both end (step 4), so that this host itself reaches another one.
config:
  svc_enable: false
  bgp_enable: true
  bgp_peers: 198.51.100.254:65001
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [192.0.2.40]}
    plan:
      configured: {}
      routes: {}
      controlPlaneHealth: down
  - given:
      - {apiServer: healthy}
    plan:
      configured: {lo: [192.0.2.40]}
      routes: {}
      controlPlaneHealth: healthy
  - given:
      - {address: {link: lo, address: 192.0.2.40/32, ours: true}}
    plan:
      configured: {lo: [192.0.2.40]}
      routes: {192.0.2.40/32: {}}
  - given:
      - {apiServer: down}
    plan:
      configured: {}
      routes: {}
      controlPlaneHealth: down
