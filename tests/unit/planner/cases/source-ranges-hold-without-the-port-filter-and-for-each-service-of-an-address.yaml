why: >-
  Source ranges hold whatever `enable_service_security` says, from the field or else from the annotation,
  also while a Service has no endpoints. Services that share an address keep their own. Ranges of one
  family admit nobody of the other, except for `0.0.0.0/0` alone.
config: {enable_service_security: false}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: db, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10"}}
        spec: {type: LoadBalancer, ports: [{port: 5432}], loadBalancerSourceRanges: [198.51.100.7/32]}
      - kind: Service
        metadata:
          namespace: shop
          name: idle
          annotations:
            kube-vip.io/loadbalancerIPs: 192.0.2.10
            kube-vip.io/ignore-service-security: "true"
            service.beta.kubernetes.io/load-balancer-source-ranges: 203.0.113.0/24, 10.0.0.0/8
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8::10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerSourceRanges: [0.0.0.0/0]}
      - {endpoints: {shop/db: [n2], shop/web: [n2]}}
    plan:
      openPorts: {}
      restrictedPorts:
        192.0.2.10: {5432/TCP: [198.51.100.7/32], 53/UDP: [10.0.0.0/8, 203.0.113.0/24]}
        2001:db8::10: {5432/TCP: []}
