why: >-
  No node announces these Services: `dhcp` requests an address by DHCP with an invalid option,
  and `old` has lost its endpoints and one of its addresses. One node sends the warning and removes
  the address from the status: another one in step 1, this one in step 2.
config: {svc_election: true}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: dhcp, annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0, kube-vip.io/rp_filter: "3"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: old, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.20}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer:
            ingress:
              - {ip: 192.0.2.20, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}
              - {ip: 192.0.2.21, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}
      - {endpoints: {shop/dhcp: [n1]}}
      - {owned: {eth0: {192.0.2.30: []}}}
    plan:
      statuses: {}
      warnings: {}
  - given:
      - {owned: {eth0: {default: []}}}
    plan:
      statuses: {shop/old: {ingress: [192.0.2.20]}}
      warnings: {shop/dhcp: {reason: DHCPRefused}}
      conditions: {shop/dhcp: False DHCPRefused, shop/old: False NoEndpoints}
      notAnnounced: {shop/dhcp: dhcp, shop/old: noEndpoints}
