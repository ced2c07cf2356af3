why: >-
  `edited` was given the host name of `web`, and `typo` an invalid option: all three keep their
  addresses. `copy` was applied from the export of a deleted Service, whose lease was released.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: edited
          uid: edited
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:01"
            kube-vip.io/dhcp-lease: "uid=edited revision=1 mac=00:00:6c:00:00:01 interface=vip-edited client=edited lease=192.0.2.11,01,1,2,3"
            kube-vip.io/loadbalancerHostname: "web"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:02"
            kube-vip.io/dhcp-lease: "uid=web revision=1 mac=00:00:6c:00:00:02 interface=vip-web client=web lease=192.0.2.12,01,1,2,3"
            kube-vip.io/loadbalancerHostname: "web"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: typo
          uid: typo
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:03"
            kube-vip.io/dhcp-lease: "uid=typo revision=1 mac=00:00:6c:00:00:03 interface=vip-typo client=typo lease=192.0.2.13,01,1,2,3"
            kube-vip.io/rp_filter: "loose"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: copy
          uid: copy
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/hwaddr: "00:00:6c:00:00:04"
            kube-vip.io/dhcp-lease: "uid=deleted revision=1 mac=00:00:6c:00:00:04 interface=vip-copy client=copy lease=192.0.2.14,01,1,2,3"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/edited: [n1], shop/web: [n1], shop/typo: [n1], shop/copy: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {default: [192.0.2.11, 192.0.2.12, 192.0.2.13]}}
      warnings: {shop/typo: {reason: DHCPRefused, mentions: keeping}}
      conditions: {shop/copy: False NoAddress}
      notAnnounced: {shop/copy: dhcp}
