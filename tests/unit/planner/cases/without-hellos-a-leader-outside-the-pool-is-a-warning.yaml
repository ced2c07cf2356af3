why: Without hellos only the holder of the Lease announces. If it is no candidate, the Event must not blame the candidates.
config: {vip_hello_interval: "0"}
steps:
  - given:
      - {owned: {eth0: {default: []}}}
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, nodes: [rack=a]}"}}
      - {kind: Node, metadata: {name: n1, labels: {rack: b}}}
      - {kind: Node, metadata: {name: n2, labels: {rack: a}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: turn hellos on}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: noCandidate}
