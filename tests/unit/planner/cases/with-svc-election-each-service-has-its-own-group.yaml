why: >-
  With `svc_election=true`, each Service has a group of its own, with both address families, named
  after its lowest address. The default group stays, without addresses: its owner writes what no other
  owner writes.
config: {svc_election: true}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8::11,192.0.2.11"}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
    plan:
      vips: {eth0: {192.0.2.10: [192.0.2.10], 192.0.2.11: [192.0.2.11, 2001:db8::11], default: []}}
