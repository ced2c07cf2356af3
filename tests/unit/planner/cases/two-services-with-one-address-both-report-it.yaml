why: >-
  Services may share an address if their ports differ. The group has it once, and each Service has its
  own status. When one is deleted (step 2), the address stays for the other.
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: dns, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 53, protocol: UDP}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/dns: [n1], shop/web: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {announced: {eth0: [192.0.2.10]}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      statuses:
        shop/dns: {ingress: [192.0.2.10], ports: [53/UDP]}
        shop/web: {ingress: [192.0.2.10], ports: [80/TCP]}
  - given:
      - {deleted: {kind: Service, namespace: shop, name: dns}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      services: {default: [shop/web]}
      statuses: {shop/web: {ingress: [192.0.2.10], ports: [80/TCP]}}
