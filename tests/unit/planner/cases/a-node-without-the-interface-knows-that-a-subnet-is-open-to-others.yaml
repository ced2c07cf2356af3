why: >-
  This node lacks the interface that the Service requests. Only n3 has the subnet there. When n3 dies, n2 takes the address
  over, so this node must not report that nobody announces it.
steps:
  - given:
      - {link: {name: eth5}}
      - {defaultRoute: eth5}
      - {linkRemoved: eth0}
      - {kind: Node, metadata: {name: n2, labels: {rack: a}}}
      - {kind: Node, metadata: {name: n3, labels: {rack: a}}}
      - {subnets: {nodes: {n2: 192.0.2.0/24, n3: 198.51.100.0/24}}}
      - {heardOn: {n2: [eth5], n3: [eth5]}}
      - {heardOn: {n2: [eth5]}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 198.51.100.10, kube-vip.io/serviceInterface: eth0, kube-vip.io/vipHost: n2}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.10}]}}
      - {endpoints: {shop/web: [n2]}}
      - {owned: {eth5: {default: []}}}
    plan:
      delayedWarnings: {}
