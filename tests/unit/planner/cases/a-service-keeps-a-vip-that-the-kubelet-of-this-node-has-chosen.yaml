why: >-
  If the address were withdrawn, the kubelet would choose another one, and then the VIP again. Only this node knows that
  the host does not have it as its own, so it tells the others.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.11/24}}
      - {address: {link: eth0, address: 192.0.2.10/32, ours: true}}
      - {nodeAddresses: {n1: [192.0.2.10]}}
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 192.0.2.10}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {shop/web: {ingress: null, usedByNodes: [n1=192.0.2.10]}}
      problems: [the kubelet has taken the VIP 192.0.2.10]
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions: [{type: kube-vip.io/UsedAsNodeAddress, status: "True", reason: ChosenByKubelet, message: "by: n1=192.0.2.10", lastTransitionTime: "2026-01-01T00:00:00Z"}]
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 192.0.2.11}]}
      - {nodeAddresses: {n1: [192.0.2.11]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {}
      problems: []
