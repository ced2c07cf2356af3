why: >-
  Nodes look the name up by themselves, and may see different addresses for a moment. The group has the same name on all of
  them, so the Service has one owner, and nobody else writes its status. If the name leads to the address of another
  Service, it joins the group of that one.
config: {svc_election: true, dns_mode: dual}
steps:
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: web.example.com}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: mail, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.20}}
        spec: {type: LoadBalancer, ports: [{port: 25}]}
      - {endpoints: {shop/web: [n1], shop/mail: [n1]}}
      - {lookedUp: {web.example.com: [192.0.2.10, "2001:db8::10"]}}
    plan:
      vips: {eth0: {default: [], "dns:web.example.com": [192.0.2.10, "2001:db8::10"], 192.0.2.20: [192.0.2.20]}}
  - given:
      - {lookedUp: {web.example.com: [192.0.2.20]}}
    plan:
      vips: {eth0: {default: [], 192.0.2.20: [192.0.2.20]}}
      services: {default: [], 192.0.2.20: [shop/mail, shop/web]}
