# Pools and peers are only for the nodes of the speakers. With FRR, eBGP is multihop only on request.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: lb-speaker}
spec:
  template:
    spec:
      nodeSelector: {kubernetes.io/os: linux, edge: "true"}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: row, operator: Gt, values: ["2"]}]
            - matchExpressions: [{key: spare, operator: Exists}]
              matchFields: [{key: metadata.name, operator: In, values: [n9]}]
      tolerations: [{key: control-plane, operator: Exists, effect: NoSchedule}]
      containers:
      - name: speaker
        image: registry.example/speaker
        args: [--port=9120, --ignore-exclude-lb, --lb-class=example.com/lb]
        env: [{name: METALLB_BGP_TYPE, value: frr-k8s}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: audio}
spec: {template: {spec: {containers: [{name: speaker, image: registry.example/audio}]}}}
---
apiVersion: v1
kind: Node
metadata: {name: tolerated, labels: {edge: "true", row: "3", rack: a}}
spec: {taints: [{key: control-plane, effect: NoSchedule}, {key: node.kubernetes.io/unschedulable, effect: NoSchedule}]}
---
apiVersion: v1
kind: Node
metadata: {name: tainted, labels: {edge: "true", row: "3", zone: b}}
spec: {taints: [{key: gpu, effect: NoSchedule}]}
---
{apiVersion: v1, kind: Node, metadata: {name: unselected}, spec: {taints: [{key: gpu, effect: NoSchedule}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: bgpextras}, data: {extras: "router bgp 65010"}}
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: return-routes, namespace: frr-k8s-system}
spec: {bgp: {routers: [{asn: 65010, neighbors: [{address: 10.0.0.1, password: hunter2}]}]}}
---
apiVersion: frrk8s.metallb.io/v1beta1
kind: FRRConfiguration
metadata: {name: metallb-tolerated}
spec: {nodeSelector: {matchLabels: {kubernetes.io/hostname: tolerated}}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: lan}, spec: {addresses: [10.1.0.8/29]}}
---
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: routed}, spec: {addresses: [10.2.0.8/29]}}
---
{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: lan}, spec: {ipAddressPools: [lan]}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPAdvertisement, metadata: {name: routed}, spec: {ipAddressPools: [routed]}}
# No Node has the labels of both peers.
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: rack}, spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {rack: a}}]}}
---
{apiVersion: metallb.io/v1beta1, kind: BGPPeer, metadata: {name: zone}, spec: {myASN: 65010, peerASN: 65020, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {zone: b}}]}}
