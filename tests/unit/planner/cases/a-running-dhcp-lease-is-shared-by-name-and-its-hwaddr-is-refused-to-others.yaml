why: >-
  The same interface name or host name means one lease, as in kube-vip. The same hardware address
  alone is refused, also to an older Service.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          creationTimestamp: "2024-01-01T00:00:00Z"
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:01"
            kube-vip.io/loadbalancerHostname: "shop"
            kube-vip.io/dhcp-lease: "uid=web revision=1 mac=00:00:6c:00:00:01 interface=vip-web lease=192.0.2.10,01,1,2,3"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: link
          uid: link
          creationTimestamp: "2021-01-01T00:00:00Z"
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/macvlanName: "vip-web"
        spec: {type: LoadBalancer, ports: [{port: 81}]}
      - kind: Service
        metadata:
          namespace: shop
          name: name
          uid: name
          creationTimestamp: "2022-01-01T00:00:00Z"
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/loadbalancerHostname: "shop"
        spec: {type: LoadBalancer, ports: [{port: 82}]}
      - kind: Service
        metadata:
          namespace: shop
          name: copy
          uid: copy
          creationTimestamp: "2020-01-01T00:00:00Z"
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:01"
        spec: {type: LoadBalancer, ports: [{port: 83}]}
      - {endpoints: {shop/web: [n1], shop/link: [n1], shop/name: [n1], shop/copy: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      dhcp: {vip-web: held for web link name}
      vips: {eth0: {default: [192.0.2.10]}}
      services: {default: [shop/link, shop/name, shop/web]}
      warnings: {shop/copy: {reason: DHCPRefused, mentions: shop/web}}
      conditions: {shop/copy: False DHCPRefused}
      notAnnounced: {shop/copy: dhcp}
