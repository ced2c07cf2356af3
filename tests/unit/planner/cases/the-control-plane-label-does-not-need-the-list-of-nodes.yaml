why: >-
  A process for the control plane alone does not watch Nodes. Step 1: ownership is not known yet, and the
  label of a previous process may be right. Step 2: another node owns the address. Step 3: this one does.
config: {enable_node_labeling: true, svc_enable: false, cp_enable: true, address: 192.0.2.40}
steps:
  - given:
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: healthy}
      - {discovering: eth0}
    plan:
      labels: {}
  - given:
      - {owned: {eth0: {}}}
    plan:
      labels: {kube-vip.io/has-ip: null}
  - given:
      - {owned: {eth0: {controlPlane: [192.0.2.40]}}}
    plan:
      labels: {kube-vip.io/has-ip: 192.0.2.40}
