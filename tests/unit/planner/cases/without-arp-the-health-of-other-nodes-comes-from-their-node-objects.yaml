why: >-
  Hellos of nodes in other racks do not arrive here. This node may take over what Leases record for
  them if they are cordoned, like n3, or NotReady, like n4. Its own health is not in this list.
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {kind: Node, metadata: {name: n1}, spec: {unschedulable: true}}
      - {kind: Node, metadata: {name: n2}}
      - {kind: Node, metadata: {name: n3}, spec: {unschedulable: true}}
      - {kind: Node, metadata: {name: n4}, status: {conditions: [{type: Ready, status: "False"}]}}
    plan:
      health: excluded
      unhealthyNodes: {n3: excluded, n4: failing}
