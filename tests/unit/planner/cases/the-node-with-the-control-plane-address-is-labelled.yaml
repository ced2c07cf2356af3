why: >-
  With `enable_node_labeling`, kube-vip's label leads to the owner of the control-plane address. Step 1:
  owned and without a label. Step 2: with the label. Step 3: another node owns the address.
config: {enable_node_labeling: true, cp_enable: true, address: 192.0.2.40}
steps:
  - given:
      - {kind: Node, metadata: {name: n1}}
      - {controlPlaneAddresses: [192.0.2.40]}
      - {apiServer: healthy}
      - {owned: {eth0: {controlPlane: [192.0.2.40]}}}
    plan:
      labels: {kube-vip.io/has-ip: 192.0.2.40}
  - given:
      - {kind: Node, metadata: {name: n1, labels: {kube-vip.io/has-ip: 192.0.2.40}}}
    plan:
      labels: {}
  - given:
      - {owned: {eth0: {}}}
    plan:
      labels: {kube-vip.io/has-ip: null}
