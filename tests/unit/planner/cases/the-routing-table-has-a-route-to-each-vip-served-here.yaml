why: >-
  A routing daemon on this host exports the routes of a kernel table. Routes to Services use the
  interface for Services. The control-plane address gets a route when it is configured on its own
  interface (step 2). During shutdown all of them stay in the plan (step 3): the table is emptied at
  the end, before addresses are removed.
config:
  vip_routingtable: true
  cp_enable: true
  address: 192.0.2.40
  vip_interface: lo
  vip_servicesinterface: eth0
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {link: {name: lo, ethernet: false}}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: healthy}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n2]}}
    plan:
      tableRoutes: {eth0: [192.0.2.10, 2001:db8::10]}
      configured: {lo: [192.0.2.40]}
  - given:
      - {address: {link: lo, address: 192.0.2.40/32, ours: true}}
    plan:
      tableRoutes: {eth0: [192.0.2.10, 2001:db8::10], lo: [192.0.2.40]}
      configured: {lo: [192.0.2.40]}
  - given:
      - {shutdown: true}
    plan:
      tableRoutes: {eth0: [192.0.2.10, 2001:db8::10], lo: [192.0.2.40]}
      configured: {lo: [192.0.2.40]}
