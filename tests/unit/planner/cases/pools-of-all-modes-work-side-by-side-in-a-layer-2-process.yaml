why: >-
  ARP forces an election only on the addresses that use it. The owner of the default group writes the statuses of
  Services without an owner, and the others wait until their owner has announced them.
config: {vip_arp: true, bgp_enable: true, bgp_peers: 198.51.100.254:65001}
steps:
  - given:
      - pools:
          pool-lan: "{addresses: 192.0.2.10, announce: layer2}"
          pool-ecmp: "{addresses: 192.0.2.11, announce: bgp}"
          pool-both: "{addresses: 192.0.2.12, announce: both}"
          pool-quiet: "{addresses: 192.0.2.13, announce: none}"
      - kind: Service
        metadata:
          namespace: shop
          name: lan
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: ecmp
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: both
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.12}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata:
          namespace: shop
          name: quiet
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.13}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/lan: [n2], shop/ecmp: [n2], shop/both: [n2], shop/quiet: [n2]}}
    plan:
      vips: {eth0: {default: [], "default@pool:lan": [192.0.2.10], "default@pool:both": [192.0.2.12]}}
      routedVips: {}
      routes: {192.0.2.11/32: {}}
      statuses: {}
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      statuses:
        shop/ecmp: {ingress: [192.0.2.11], node: null}
        shop/quiet: {ingress: [192.0.2.13], node: null}
  - given:
      - {owned: {eth0: {"default@pool:lan": [192.0.2.10], "default@pool:both": [192.0.2.12]}}}
    plan:
      routes: {192.0.2.11/32: {}}
      statuses: {}
  - given:
      - {announced: {eth0: [192.0.2.10, 192.0.2.12]}}
    plan:
      routes: {192.0.2.11/32: {}, 192.0.2.12/32: {}}
      statuses:
        shop/lan: {ingress: [192.0.2.10], node: n1}
        shop/both: {ingress: [192.0.2.12], node: n1}
