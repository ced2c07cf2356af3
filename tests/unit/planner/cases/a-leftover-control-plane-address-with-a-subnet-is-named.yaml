why: >-
  With vip_subnet=24 the original leaves a /24. That is told from the node's own address only by a
  second address in the subnet.
config: {cp_enable: true, svc_enable: false, address: 192.0.2.75}
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.75/24}}
      - {controlPlaneAddresses: [192.0.2.75]}
    plan:
      problems: [control-plane address 192.0.2.75 belongs to this host]
  - given:
      - {address: {link: eth0, address: 192.0.2.11/24}}
    plan:
      problems: [control-plane address 192.0.2.75 belongs to this host, 192.0.2.75/24 is from another program]
