why: >-
  Step 1: the node is cordoned, and nothing is known of its kube-proxy. Step 2: kube-proxy fails. Step
  3: it works again, and the node is still cordoned.
steps:
  - given:
      - {kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}
      - {kind: Node, metadata: {name: n2}}
    plan:
      health: excluded
  - given:
      - {kubeProxy: failing}
    plan:
      health: failing
  - given:
      - {kubeProxy: healthy}
    plan:
      health: excluded
