apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  peer-rack: |
    address: 10.0.0.1
    as: 65020
    local-as: 65010
    nodes: ["rack=a,edge=true,row>2", "rack=a,edge=true,spare"]
    hold-time: 180
  peer-zone: |
    address: 10.0.0.1
    as: 65020
    local-as: 65010
    nodes: ["zone=b,edge=true,row>2", "zone=b,edge=true,spare"]
    hold-time: 180
  pool-lan: |
    addresses: [10.1.0.8/29]
    announce: layer2
    nodes: ["edge=true,row>2", "edge=true,spare"]
    interface: prefer-subnet
  pool-routed: |
    addresses: [10.2.0.8/29]
    announce: bgp
    nodes: ["edge=true,row>2", "edge=true,spare"]
