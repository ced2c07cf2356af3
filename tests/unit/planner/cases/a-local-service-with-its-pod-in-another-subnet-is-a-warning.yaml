why: >-
  No router would find the address on n3, also where the interface is chosen by the subnet. A pod on n1 ends that (step 2).
config: {vip_servicesinterface: auto}
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {owned: {eth0: {default: []}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n3]}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: 192.0.2.0/24, n3: 198.51.100.0/24}}}
    plan:
      candidates: {192.0.2.10: {}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: an address in 192.0.2.0/24}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: noCandidate}
  - given:
      - {endpoints: {shop/web: [n1, n3]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
      delayedWarnings: {}
