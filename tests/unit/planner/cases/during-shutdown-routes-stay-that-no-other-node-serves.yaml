why: >-
  Only this node has a pod of `here`. The other pod of `bare` is on n4, which is on this segment and has
  no kube-vip. n5 is on another segment, and is assumed to announce `far`. Cordoned nodes have withdrawn
  their routes, so then this node alone serves all Services, although it is about to end (step 3).
config: {bgp_enable: true, bgp_peers: 198.51.100.254:65001, vip_routingtable: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - {owned: {eth0: {default: []}}}
      - {heard: [n2]}
      - kind: Node
        metadata: {name: n1}
        status: {addresses: [{type: InternalIP, address: 198.51.100.1}], conditions: [{type: Ready, status: "True"}]}
      - kind: Node
        metadata: {name: n2}
        status: {addresses: [{type: InternalIP, address: 198.51.100.2}], conditions: [{type: Ready, status: "True"}]}
      - kind: Node
        metadata: {name: n4}
        status: {addresses: [{type: InternalIP, address: 198.51.100.4}], conditions: [{type: Ready, status: "True"}]}
      - kind: Node
        metadata: {name: n5}
        status: {addresses: [{type: InternalIP, address: 203.0.113.5}], conditions: [{type: Ready, status: "True"}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: both, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: here, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: bare, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.13}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.14}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/both: [n1, n2], shop/here: [n1], shop/bare: [n1, n4], shop/far: [n1, n5]}}
    plan:
      soleVips: []
  - given:
      - {shutdown: true}
    plan:
      soleVips: [192.0.2.12, 192.0.2.13]
  - given:
      - kind: Node
        metadata: {name: n2}
        spec: {unschedulable: true}
        status: {addresses: [{type: InternalIP, address: 198.51.100.2}], conditions: [{type: Ready, status: "True"}]}
      - kind: Node
        metadata: {name: n5}
        spec: {unschedulable: true}
        status: {addresses: [{type: InternalIP, address: 203.0.113.5}], conditions: [{type: Ready, status: "True"}]}
    plan:
      soleVips: [192.0.2.10, 192.0.2.11, 192.0.2.12, 192.0.2.13, 192.0.2.14]
