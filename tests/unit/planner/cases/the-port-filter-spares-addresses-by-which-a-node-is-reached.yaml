why: >-
  A kubelet, Calico or Flannel may take a VIP for the address of the node (step 2). The API server and
  the tunnels then need its other ports. Only the first `InternalIP` of a family counts, because some
  Nodes list every VIP.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.20,192.0.2.30,192.0.2.40,2001:db8::10"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {kind: Node, metadata: {name: n1}}
      - kind: Node
        metadata: {name: n2}
        status:
          addresses:
            - {type: InternalIP, address: 192.0.2.10}
            - {type: InternalIP, address: 192.0.2.40}
    plan:
      openPorts: {192.0.2.10: all, 192.0.2.20: [80/TCP], 192.0.2.30: [80/TCP], 192.0.2.40: [80/TCP], 2001:db8::10: [80/TCP]}
  - given:
      - kind: Node
        metadata:
          name: n1
          annotations:
            projectcalico.org/IPv4Address: 192.0.2.20/32
            projectcalico.org/IPv6Address: 2001:db8::10/128
            flannel.alpha.coreos.com/public-ip: 192.0.2.30
    plan:
      openPorts: {192.0.2.10: all, 192.0.2.20: all, 192.0.2.30: all, 192.0.2.40: [80/TCP], 2001:db8::10: all}
