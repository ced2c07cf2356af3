why: >-
  The address stays where it is, and the node needs another setting.
steps:
  - given:
      - {controlPlaneAddresses: [192.0.2.40]}
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 192.0.2.40}]}
    plan:
      problems: [the kubelet has taken the VIP 192.0.2.40]
