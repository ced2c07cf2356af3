why: >-
  VLANs of Services are a feature of kube-vip that is not supported yet. Incoming
  connections work without them, and an Event says what does not.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.11
            kube-vip.io/serviceVLAN: eth0.100
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.11]}}
      warnings:
        shop/web: {reason: FeatureUnsupported, mentions: kube-vip.io/serviceInterface}
