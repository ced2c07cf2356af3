# A list as kubectl prints it. The pool `private` loses its only peer, and must not go to the others.
apiVersion: v1
kind: List
items:
- apiVersion: metallb.io/v1beta2
  kind: BGPPeer
  metadata: {name: core}
  spec:
    myASN: 65010
    peerASN: 4200000020
    peerAddress: 10.0.0.1
    peerPort: 1179
    sourceAddress: 10.0.1.5
    routerID: 10.0.1.5
    holdTime: 2m0s
    keepaliveTime: 0s
    connectTime: 5s
    ebgpMultiHop: true
    bfdProfile: fast
    password: hunter2
    nodeSelectors: [{matchLabels: {rack: a}}]
- apiVersion: metallb.io/v1beta2
  kind: BGPPeer
  metadata: {name: dynamic}
  spec: {myASN: 65010, dynamicASN: external, peerAddress: 10.0.0.2}
- apiVersion: metallb.io/v1beta2
  kind: BGPPeer
  metadata: {name: red}
  spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.3, vrf: red}
- apiVersion: metallb.io/v1beta2
  kind: BGPPeer
  metadata: {name: uplink}
  spec: {myASN: 65010, localASN: 65011, dynamicASN: external, interface: swp1, peerPort: 179, keepaliveTime: 4s, passwordSecret: {}, disableMP: false}
- apiVersion: metallb.io/v1beta1
  kind: BFDProfile
  metadata: {name: fast}
  spec: {receiveInterval: 100, transmitInterval: 150, detectMultiplier: 4, echoMode: true}
- apiVersion: metallb.io/v1beta1
  kind: Community
  metadata: {name: tiers}
  spec: {communities: [{name: gold, value: "65010:1"}]}
- {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: mixed}, spec: {addresses: [10.4.0.16/28]}}
- {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: private}, spec: {addresses: [10.5.0.16/28]}}
- {apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: public}, spec: {addresses: [10.6.0.16/28]}}
- apiVersion: metallb.io/v1beta1
  kind: L2Advertisement
  metadata: {name: mixed}
  spec: {ipAddressPools: [mixed], interfaces: [bond0]}
- apiVersion: metallb.io/v1beta1
  kind: BGPAdvertisement
  metadata: {name: core}
  spec:
    ipAddressPools: [public]
    peers: [core]
    communities: [gold, "large:65010:2:3"]
    aggregationLength: 28
    nodeSelectors: [{matchLabels: {rack: a}}]
- apiVersion: metallb.io/v1beta1
  kind: BGPAdvertisement
  metadata: {name: red}
  spec: {ipAddressPools: [private], peers: [red]}
- apiVersion: metallb.io/v1beta1
  kind: BGPAdvertisement
  metadata: {name: uplink}
  spec:
    ipAddressPools: [public, mixed]
    peers: [uplink]
    aggregationLength: 28
    nodeSelectors: [{matchLabels: {rack: b}}]
