why: >-
  Step 1: the process has just started, and the label of `web` may be right again in a moment. Step 2:
  the election is settled, and this node owns only `mail`. Step 3: the process shuts down, and all its
  labels are removed.
config: {svc_election: true, enable_node_labeling: true}
steps:
  - given:
      - kind: Node
        metadata:
          name: n1
          labels:
            service-provided.kube-vip.io/web.shop: 192.0.2.10
            service-provided.kube-vip.io/mail.shop: 192.0.2.99
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
      - {discovering: eth0}
    plan:
      labels: {}
  - given:
      - {owned: {eth0: {192.0.2.11: [192.0.2.11]}}}
      - {announced: {eth0: [192.0.2.11]}}
    plan:
      labels:
        service-provided.kube-vip.io/mail.shop: 192.0.2.11
        service-provided.kube-vip.io/web.shop: null
  - given:
      - {shutdown: true}
    plan:
      labels: {service-provided.kube-vip.io/mail.shop: null, service-provided.kube-vip.io/web.shop: null}
