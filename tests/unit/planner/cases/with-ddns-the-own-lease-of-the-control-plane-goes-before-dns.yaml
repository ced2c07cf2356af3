why: >-
  The name has no address until an owner has leased one. Other nodes learn it from DNS; the owner
  knows first when it changes.
config: {svc_enable: false, cp_enable: true, vip_arp: true, address: api.example.com, vip_ddns: true}
steps:
  - given:
      - {controlPlaneAddresses: []}
    plan:
      vips: {eth0: {controlPlane: []}}
      dhcp: {controlPlane: standby}
  - given:
      - {controlPlaneAddresses: [192.0.2.40]}
      - {owned: {eth0: {controlPlane: [192.0.2.40]}}}
    plan:
      vips: {eth0: {controlPlane: [192.0.2.40]}}
      dhcp: {controlPlane: held}
  - given:
      - {leased: {api.example.com: [192.0.2.41]}}
    plan:
      vips: {eth0: {controlPlane: [192.0.2.41]}}
