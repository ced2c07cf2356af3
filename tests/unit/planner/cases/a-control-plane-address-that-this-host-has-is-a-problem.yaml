why: >-
  The address is a regular one of this host, with its subnet, so it cannot move to another node. It is
  not announced.
config: {svc_enable: false, cp_enable: true, address: 192.0.2.40}
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.40/24}}
      - {controlPlaneAddresses: [192.0.2.40]}
    plan:
      vips: {}
      problems: [control-plane address 192.0.2.40 belongs to this host]
