why: >-
  A process for the control plane alone waits for no lists of the cluster. Before the API server of
  its host has answered (step 1), and before the owner of the address is known (step 2), an empty
  table means nothing, so routes in the kernel stay. Then they are removed (step 3).
config:
  svc_enable: false
  vip_routingtable: true
  vip_leaderelection: true
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [192.0.2.40]}
    plan:
      incomplete: false
      routesIncomplete: true
      tableRoutes: {}
  - given:
      - {apiServer: healthy}
    plan:
      routesIncomplete: true
      tableRoutes: {}
  - given:
      - {owned: {eth0: {}}}
    plan:
      routesIncomplete: false
      tableRoutes: {}
