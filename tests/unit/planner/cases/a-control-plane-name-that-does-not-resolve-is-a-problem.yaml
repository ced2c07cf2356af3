why: Before the first DNS lookup nothing is wrong yet (step 1). Then the name has no address (step 2).
config: {svc_enable: false, cp_enable: true, address: vip.example.com}
steps:
  - given: []
    plan:
      vips: {}
      problems: []
  - given:
      - {controlPlaneAddresses: []}
    plan:
      vips: {}
      problems: [no control-plane address]
