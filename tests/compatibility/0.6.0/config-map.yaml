# Every field and value of named pools that came with 0.5.0.
apiVersion: v1
kind: ConfigMap
metadata: {name: kubevip, namespace: kube-system}
data:
  pool-hosts: |
    addresses: nodes
    kube-proxy-mode: iptables
    namespaces: [traefik]
  pool-edge: |
    addresses: nodes
    kube-proxy-mode: nftables
    ports: [8080, 53/UDP]
    nodes: [edge, rack=a]
    auto-assign: false
  pool-cilium: "{addresses: nodes, kube-proxy-mode: none, ports: [8443/TCP], auto-assign: false}"
  pool-imported: "{addresses: 198.51.100.48/30, interface: prefer-subnet}"
