why: >-
  The node may have been installed again, with an address that was a VIP. The other nodes then refuse the Service, too.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.10/24}}
      - {nodeAddresses: {n1: [192.0.2.10]}}
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 192.0.2.10}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions: [{type: kube-vip.io/UsedAsNodeAddress, status: "True", reason: ChosenByKubelet, message: "by: n1=192.0.2.10", lastTransitionTime: "2026-01-01T00:00:00Z"}]
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: []}}
      statuses: {shop/web: {usedByNodes: []}}
      problems: []
