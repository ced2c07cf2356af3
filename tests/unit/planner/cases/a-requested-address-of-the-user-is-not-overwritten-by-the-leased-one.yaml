why: >-
  The next server-side apply of the same manifest would conflict. An Event says that the server has decided otherwise.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          uid: web
          annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0, kube-vip.io/requestedIP: 192.0.2.77}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
      - {leased: {web: [192.0.2.10]}}
    plan:
      warnings: {shop/web: {reason: DHCPRefused, mentions: not 192.0.2.77}}
      conditions: {}
      notAnnounced: {}
      statuses:
        shop/web:
          dhcp:
            kube-vip.io/dhcp-lease: uid=web revision=1 mac=f2:3f:92:a3:75:f3 interface=vip-web network=- lease=192.0.2.10,01,1,2,3 written=hwaddr
            kube-vip.io/hwaddr: "f2:3f:92:a3:75:f3"
