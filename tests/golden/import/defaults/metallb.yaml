# What MetalLB does without being asked. Pools and peers whose names begin with `quiet` get no warning.
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: quiet}, spec: {addresses: [10.1.0.8/29, "fd00::8/125", 10.1.0.32/29]}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: quiet-aggregate}, spec: {addresses: [10.2.0.16/28], autoAssign: false, serviceAllocation: {}}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: descending}, spec: {addresses: [10.5.0.8/29, 10.4.0.8/29]}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: first}, spec: {addresses: [10.6.0.8/29], serviceAllocation: {priority: 0}}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: no-namespace}, spec: {addresses: [10.7.0.8/29], serviceAllocation: {namespaceSelectors: [{matchLabels: {team: a}}]}}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: six}, spec: {addresses: ["fd00:6::8/125"]}}
---
{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {ipAddressPools: [quiet, descending, first, no-namespace]}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: four}, spec: {ipAddressPools: [quiet-aggregate], aggregationLength: 28}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: six}, spec: {ipAddressPools: [six], peers: [graceful, quiet-internal]}}
---
{apiVersion: metallb.io/v1beta1, kind: BFDProfile, metadata: {name: default}, spec: {}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: graceful}, spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.1, bfdProfile: default, enableGracefulRestart: true}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: quiet-internal}, spec: {myASN: 65010, peerASN: 65010, peerAddress: 10.0.0.2, dualStackAddressFamily: true, enableGracefulRestart: true}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: quiet-rack-a}, spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.3, nodeSelectors: [{matchLabels: {rack: a}}]}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: quiet-rack-b}, spec: {myASN: 65010, peerASN: 65021, peerAddress: 10.0.0.3, nodeSelectors: [{matchLabels: {rack: b}}]}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: second}, spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.3, sourceAddress: 10.0.1.5}}
