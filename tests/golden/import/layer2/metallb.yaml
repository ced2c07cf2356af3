# Advertisements add up, and find pools by name or label. What MetalLB does not read is ignored.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: office, namespace: lb, labels: {floor: first}}
spec:
  addresses: [10.1.0.10 - 10.1.0.19, "fd00:1::/120"]
  autoAssign: false
  serviceAllocation:
    priority: 5
    namespaces: ["no"]
    namespaceSelectors: [{matchLabels: {team: sales}}]
    serviceSelectors: [{matchExpressions: [{key: legacy, operator: DoesNotExist}]}]
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: spare}
spec: {addresses: [10.2.0.0/24], avoidBuggyIPs: true}
---
apiVersion: metallb.io/v1alpha1
kind: AddressPool
metadata: {name: workshop, namespace: lb}
spec: {protocol: layer2, addresses: [10.3.0.248/29]}
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: new-servers, namespace: lb}
spec:
  ipAddressPools: [office, gone]
  interfaces: [bond0]
  nodeSelectors:
  - matchLabels: {edge: ""}
    matchExpressions: [{key: rack, operator: In, values: [a, b]}]
  preferredNodeSelectors: [{weight: 50, preference: {matchLabels: {rack: a}}}]
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: old-servers, namespace: lb}
spec:
  ipAddressPoolSelectors: [{matchLabels: {floor: first}}]
  interfaces: [enp3s0]
  nodeSelectors: [{matchLabels: {rack: c}}]
  serviceSelectors: [{matchLabels: {app: print}}]
---
{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all, namespace: default}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: config, namespace: lb}, data: {config: "address-pools: ["}}
---
{apiVersion: projectcalico.org/v3, kind: BGPPeer, metadata: {name: core}, spec: {peerIP: 10.0.0.1}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: sales}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: lab}}
