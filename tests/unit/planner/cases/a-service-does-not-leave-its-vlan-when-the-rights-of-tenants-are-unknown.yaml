why: A deleted ConfigMap must not move a Service from its VLAN to the network of the nodes.
config: {svc_vlans: eth0.200, tenant_isolation: "true"}
steps:
  - given:
      - {link: {name: eth0.200}}
      - {pools: {range-global: 192.0.2.10-192.0.2.20, allow-features-shop: interface}}
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.11, kube-vip.io/serviceVLAN: eth0.200}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
    plan:
      vips: {eth0: {default: []}, eth0.200: {default@eth0.200: [192.0.2.11]}}
  - given:
      - {pools: null}
    plan:
      vips: {eth0: {default: []}}
