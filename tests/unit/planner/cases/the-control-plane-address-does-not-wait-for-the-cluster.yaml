why: >-
  The address must exist before the first API server answers, so the planner waits only for the
  interfaces of this host. Services follow when the lists of the cluster are complete (step 2).
config: {cp_enable: true, address: 192.0.2.40}
start: empty
steps:
  - given:
      - {link: {name: eth0}}
      - {defaultRoute: eth0}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {listed: [interfaces]}
    plan:
      incomplete: true
      vips: {eth0: {controlPlane: [192.0.2.40]}}
  - given:
      - {listed: [Services, EndpointSlices, Nodes]}
    plan:
      incomplete: false
      vips: {eth0: {controlPlane: [192.0.2.40], default: []}}
