why: >-
  The other node has ten seconds to write the condition. An API server may advertise the address of its Node. The
  condition counts for the node that it names, and for no other.
steps:
  - given:
      - {nodeAddresses: {n2: [192.0.2.12], n3: [192.0.2.13]}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {nodeAddresses: {n2: [192.0.2.10], n3: [192.0.2.13]}}
      - {apiServerAddresses: [192.0.2.10]}
    seconds: 9
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: 192.0.2.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions: [{type: kube-vip.io/UsedAsNodeAddress, status: "True", reason: ChosenByKubelet, message: "by: n2=192.0.2.10", lastTransitionTime: "2026-01-01T00:00:00Z"}]
    seconds: 60
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given:
      - {nodeAddresses: {n2: [192.0.2.10], n3: [192.0.2.10]}}
    seconds: 9
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
  - given: []
    seconds: 1
    plan:
      vips: {eth0: {default: []}}
