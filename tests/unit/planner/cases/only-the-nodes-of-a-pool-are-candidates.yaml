why: >-
  `nodes` is a hard limit: when the last selected node loses its label, no other node takes the address, and an Event says
  so (step 2). An edit of the pool counts at once (step 3).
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
      candidates: {"default@pool:a": {n2: healthy}}
      delayedWarnings: {}
  - given:
      - {kind: Node, metadata: {name: n2, labels: {rack: c}}}
    plan:
      candidates: {"default@pool:a": {}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: no node has the labels for the pool a (rack=a)}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: noCandidate}
  - given:
      - {pools: {pool-a: "{addresses: 192.0.2.8/29, nodes: [rack=b, rack=c]}"}}
    plan:
      candidates: {"default@pool:a": {n1: healthy, n2: healthy}}
