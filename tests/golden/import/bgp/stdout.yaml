apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  peer-core: |
    address: 10.0.0.1
    as: 4200000020
    local-as: 65010
    nodes: ["rack=a"]
    source: 10.0.1.5
    router-id: 10.0.1.5
    port: 1179
    hold-time: 120
    multihop: true
    bfd: true
    bfd-receive-interval: 100
    bfd-transmit-interval: 150
    bfd-detect-multiplier: 4
    password-file: core
  peer-uplink: |
    interface: swp1
    local-as: 65011
    hold-time: 12
    keepalive: 4
  pool-mixed: |
    addresses: [10.4.0.16/28]
    announce: both
    interface: [bond0]
    peers: [uplink]
    aggregation: 28
  pool-private: |
    addresses: [10.5.0.16/28]
    announce: none
  pool-public: |
    addresses: [10.6.0.16/28]
    announce: bgp
    nodes: ["rack=a", "rack=b"]
    peers: [core, uplink]
    communities: ["65010:1", "65010:2:3"]
    aggregation: 28
