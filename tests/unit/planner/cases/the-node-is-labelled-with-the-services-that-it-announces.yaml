why: >-
  With `enable_node_labeling`, kube-vip's labels are set. Step 1: announced and without a label. Step
  2: with the label, and with that of another process for the control plane. Step 3: the address has
  moved to another node.
config: {enable_node_labeling: true}
steps:
  - given:
      - {kind: Node, metadata: {name: n1}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      labels: {service-provided.kube-vip.io/web.shop: 192.0.2.10}
  - given:
      - {kind: Node, metadata: {name: n1, labels: {service-provided.kube-vip.io/web.shop: 192.0.2.10, kube-vip.io/has-ip: 192.0.2.40}}}
    plan:
      labels: {}
  - given:
      - {owned: {eth0: {}}}
      - {announced: {}}
    plan:
      labels: {service-provided.kube-vip.io/web.shop: null}
