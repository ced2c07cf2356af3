why: >-
  One invalid element makes the whole list unusable; nothing is guessed. The warning names the
  element.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: 5ff1
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,192.0.2.300"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: loop, annotations: {kube-vip.io/loadbalancerIPs: 127.0.0.1}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], shop/loop: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: []}}
      warnings:
        shop/loop: {reason: AddressInvalid, mentions: 127.0.0.1}
        shop/web: {reason: AddressInvalid, mentions: 192.0.2.300, uid: 5ff1}
      conditions: {shop/loop: False AddressInvalid, shop/web: False AddressInvalid}
      notAnnounced: {shop/loop: addressInvalid, shop/web: addressInvalid}
