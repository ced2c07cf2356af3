why: >-
  It may be that of a host, or of the control plane under a legacy kube-vip. kube-proxy would take its traffic.
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: far, annotations: {kube-vip.io/loadbalancerIPs: 203.0.113.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {owned: {eth0: {default: []}}}
    plan:
      probes: [192.0.2.10]
      statuses: {shop/far: {ingress: [203.0.113.10]}}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: far}}
      - {probed: {192.0.2.10: true}}
    plan:
      probes: [192.0.2.10]
      statuses: {}
      delayedWarnings: {shop/web: {mentions: another host answers}}
      conditions: {shop/web: False NoAddress}
      notAnnounced: {shop/web: noEndpoints}
  - given:
      - {probed: {192.0.2.10: false}}
    plan:
      statuses: {shop/web: {ingress: [192.0.2.10]}}
