why: >-
  Each entry of the status has all ports of the Service, in their order. TCP and UDP with the same
  number are two ports.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5060, protocol: SCTP}]}
      - {endpoints: {shop/dns: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      statuses: {shop/dns: {ports: [53/UDP, 53/TCP, 5060/SCTP]}}
