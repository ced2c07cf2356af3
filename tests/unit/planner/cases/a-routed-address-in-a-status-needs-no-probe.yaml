why: >-
  The status tells all nodes that the address was found to be free (step 2), also after a restart or a failover, and for a
  Service that joins it. It keeps its route while a further address waits (step 3).
config: {vip_routingtable: true}
steps:
  - given:
      - {address: {link: eth0, address: 198.51.100.1/24}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      tableRoutes: {}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/mail: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      tableRoutes: {eth0: [198.51.100.10]}
      probes: []
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "198.51.100.10,198.51.100.11"}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status: {loadBalancer: {ingress: [{ip: 198.51.100.10, ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}}
      - {deleted: {kind: Service, namespace: shop, name: mail}}
    plan:
      tableRoutes: {eth0: [198.51.100.10]}
      probes: [198.51.100.11]
