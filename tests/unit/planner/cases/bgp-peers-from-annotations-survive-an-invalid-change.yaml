why: >-
  There are no sessions before the annotations exist (step 1). They set the local AS and the source
  address of sessions (step 2). A valid change replaces the peers (step 3), and an invalid one ends no
  session (step 4).
config: {bgp_enable: true, annotation: metal.equinix.com}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {kind: Node, metadata: {name: n1}}
    plan:
      peers: {}
      problems: [no valid BGP peers in annotations]
  - given:
      - kind: Node
        metadata:
          name: n1
          annotations:
            metal.equinix.com/node-asn: "65010"
            metal.equinix.com/src-ip: 198.51.100.1
            metal.equinix.com/peer-asn: "65001"
            metal.equinix.com/peer-ip: 198.51.100.253
            metal.equinix.com/bgp-pass: c2VjcmV0
    plan:
      peers:
        198.51.100.253: {localAS: 65010, source: 198.51.100.1, routerID: 198.51.100.1, password: secret}
      problems: []
  - given:
      - kind: Node
        metadata:
          name: n1
          annotations:
            metal.equinix.com/node-asn: "65010"
            metal.equinix.com/src-ip: 198.51.100.1
            metal.equinix.com/peer-asn: "65001"
            metal.equinix.com/peer-ip: 198.51.100.254
            metal.equinix.com/bgp-pass: c2VjcmV0
    plan:
      peers: {198.51.100.254: {localAS: 65010}}
      problems: []
  - given:
      - kind: Node
        metadata:
          name: n1
          annotations:
            metal.equinix.com/node-asn: "65010"
            metal.equinix.com/src-ip: 198.51.100.1
            metal.equinix.com/peer-asn: "65001"
            metal.equinix.com/peer-ip: x
    plan:
      peers: {198.51.100.254: {localAS: 65010}}
      problems: [no valid BGP peers in annotations]
