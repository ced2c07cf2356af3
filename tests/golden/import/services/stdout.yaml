apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  pool-office: |
    addresses: [10.1.0.0/28]
    announce: layer2
    interface: [bond0]
