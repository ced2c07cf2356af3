why: >-
  With `svc_election=false`, one node announces all Services of externalTrafficPolicy Cluster. Their
  group exists without Services, too (step 1), so that its owner is known before the first one appears
  (step 2).
steps:
  - given: []
    plan:
      vips: {eth0: {default: []}}
      mainGroups: {services: default}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.11,2001:db8::11"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11, 2001:db8::11]}}
      services: {default: [shop/mail, shop/web]}
      mainGroups: {services: default}
