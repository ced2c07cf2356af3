why: >-
  The Node is not called like its host, and vip_nodename is not set. Endpoints name the Node, so a Service
  with externalTrafficPolicy Local seems to have none here. Step 2: the Node has the name of the process.
steps:
  - given:
      - {kind: Node, metadata: {name: custom}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/web: [custom], shop/mail: [custom]}}
      - {owned: {eth0: {default: []}}}
    plan:
      problems: [no Node n1]
      warnings: {shop/web: {reason: NodeUnknown, mentions: vip_nodename}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
  - given:
      - {kind: Node, metadata: {name: n1}}
    plan:
      problems: []
      warnings: {}
