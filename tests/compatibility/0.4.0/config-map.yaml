# Every field of named pools and of BGP peers that came with 0.4.0.
apiVersion: v1
kind: ConfigMap
metadata: {name: kubevip, namespace: kube-system}
data:
  pool-dmz: |
    addresses: 203.0.113.96/28, 2001:db8:2::100/124
    auto-assign: false
    namespaces: [shop, mail]
    services: [tier=public, "zone=a,team in (web, api)", "!internal"]
    priority: 10
    announce: layer2
    nodes: [edge, rack=a]
    preferred-nodes: [rack=a]
    interface: [eth1, eno2]
    vlan: 200
    gateway: 203.0.113.1/24, 2001:db8:2::1/64
  pool-public: |
    addresses: [192.0.2.0/28, 2001:db8:3::/120]
    announce: bgp
    peers: [tor-a, unnumbered]
    communities: [no-export, 65000:100, 65000:1:2, rt:65000:100]
    local-preference: 200
    aggregation: 28
    aggregation-v6: 120
  pool-both: "{addresses: 198.51.100.10-198.51.100.20, announce: both, interface: auto}"
  pool-cni: "{addresses: 198.51.100.30, announce: none}"
  pool-spelling: "{Addresses: 198.51.100.40/30, autoAssign: false, preferred_nodes: rack=b, namespaces: shop}"
  pool-plain: "addresses: 198.51.100.48/30"
  peer-tor-a: |
    address: 198.18.0.1
    as: 64501
    local-as: 64500
    nodes: [rack=a]
    source: 198.18.0.11
    router-id: 10.0.0.11
    port: 1179
    hold-time: 1m30s
    keepalive: 20
    password-file: tor-a
    bfd-receive-interval: 100
    bfd-transmit-interval: 200
    bfd-detect-multiplier: 5
    ttl-security: 1
    next-hop: [198.18.0.21, "fd98:18::21"]
    graceful-notification: true
    role: customer
    communities: [no-advertise, 65000:7, 65000:3:4, rt:65000:8]
    local-preference: 150
    med: 20
    prepend: 2
  peer-far: "{address: '2001:db8::1', as: 4200000001, source: lo, multihop: true, role: rs-client, hold-time: 0}"
  peer-gateway: "{address: gateway, as: 64502, bfd: true}"
  peer-unnumbered: "{interface: eth2, bfd: false, bfd-receive-interval: 100}"
