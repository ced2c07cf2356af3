why: >-
  The status is one list, and half of it would be taken for the whole. Step 1: one of two addresses is
  announced. Step 2: both are, but one of them is not owned any more, because an unknown host answers
  for it. Step 3: both are owned and announced, and reported in the order of the annotation.
steps:
  - given:
      - {address: {link: eth0, address: "fe80::1/64"}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8::10,192.0.2.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10, 2001:db8::10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {}
  - given:
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10, 2001:db8::10]}}
    plan:
      statuses: {}
  - given:
      - {owned: {eth0: {default: [192.0.2.10, 2001:db8::10]}}}
    plan:
      statuses: {shop/web: {ingress: [2001:db8::10, 192.0.2.10]}}
