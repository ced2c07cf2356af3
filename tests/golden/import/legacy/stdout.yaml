apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  peer-1: |
    address: "fd00::1"
    as: 65010
    local-as: 65010
    hold-time: 180
    bfd: true
    bfd-detect-multiplier: 5
    password-file: "1"
  peer-2: |
    address: 10.0.0.1
    as: 65010
    local-as: 65010
    hold-time: 90
  pool-campus: |
    addresses: [10.7.0.0/22]
    auto-assign: false
    announce: bgp
    communities: ["65010:7"]
    local-preference: 250
