why: >-
  A tenant can remove every annotation of the cloud provider, so the node finds the pool by the address. It cannot write the status, so an
  address that is there stays.
steps:
  - given:
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], lab/app: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, announce: layer2, namespaces: [lab]}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      warnings: {shop/web: {reason: NotAllowed, mentions: not for namespace shop}}
      conditions: {shop/web: False NotAllowed}
      notAnnounced: {shop/web: notAllowed}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 192.0.2.17}]}}
    plan:
      vips: {eth0: {default: [192.0.2.10], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17,192.0.2.40"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, announce: layer2}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: 192.0.2.40 is not in that pool}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: poolUnknown}
