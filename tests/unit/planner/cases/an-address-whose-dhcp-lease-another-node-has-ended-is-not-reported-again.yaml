why: >-
  The holder of a lease removes a refused address from the status, and records its end, in one write. Another node plans with
  that Service before its own DHCP client has read the record, and must not put the address back.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/dhcp-lease: "uid=web revision=1 mac=f2:3f:92:a3:75:f3 interface=vip-web lease=192.0.2.10,01,1,2,3"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {leased: {web: [192.0.2.10]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses: {shop/web: {ingress: [192.0.2.10]}}
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          annotations:
            kube-vip.io/loadbalancerIPs: "0.0.0.0"
            kube-vip.io/dhcp-lease: "uid=web revision=2 mac=f2:3f:92:a3:75:f3 interface=vip-web lease=192.0.2.10,,0,0,0"
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: []}}
      statuses: {}
