why: >-
  Step 1: this node is the only one. Step 2: it is cordoned, and there is another one. Step 3: it is
  NotReady. Step 4: its Node object is deleted, so the machine is leaving the cluster.
steps:
  - given:
      - {kind: Node, metadata: {name: n1}}
    plan:
      health: healthy
      onlyNode: true
  - given:
      - {kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}
      - {kind: Node, metadata: {name: n2}}
    plan:
      health: excluded
      onlyNode: false
  - given:
      - {kind: Node, metadata: {name: n1}, status: {conditions: [{type: Ready, status: "False"}]}}
    plan:
      health: failing
      onlyNode: false
  - given:
      - {deleted: {kind: Node, name: n1}}
    plan:
      health: failing
      onlyNode: false
