why: >-
  Egress and VLANs of Services are features of kube-vip that are not supported yet. Incoming
  connections work without them, and an Event says what does not.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: mail
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10, kube-vip.io/egress: "true"}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.11
            kube-vip.io/serviceVLAN: eth0.100
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/mail: [n1], shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.11]}}
      warnings:
        shop/mail: {reason: FeatureUnsupported, mentions: kube-vip.io/egress}
        shop/web: {reason: FeatureUnsupported, mentions: kube-vip.io/serviceInterface}
