apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  pool-office: |
    addresses: [10.1.0.10-10.1.0.19, "fd00:1::/120"]
    auto-assign: false
    namespaces: ["no", shop]
    services: ["!legacy"]
    priority: 5
    announce: layer2
    nodes: ["edge=,rack in (a,b)", "rack=c"]
    preferred-nodes: ["rack=a"]
    interface: [prefer-subnet, bond0, enp3s0]
  pool-spare: |
    addresses: [10.2.0.0/24]
    announce: none
  pool-workshop: |
    addresses: [10.3.0.248/29]
    announce: layer2
    interface: prefer-subnet
