why: >-
  `bgp_routerinterface` names the interface whose IPv4 address is the router ID. Without one (step 1)
  no session can start.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, bgp_routerinterface: eth1}
steps:
  - given:
      - {link: {name: eth1}}
    plan:
      peers: {}
      problems: [no router ID on eth1]
  - given:
      - {address: {link: eth1, address: 203.0.113.1/24}}
    plan:
      peers: {198.51.100.254: {routerID: 203.0.113.1}}
      problems: []
