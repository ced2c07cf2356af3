why: The control plane needs its address for itself. The Service is not announced and gets a warning.
config: {cp_enable: true, address: 192.0.2.40}
steps:
  - given:
      - {controlPlaneAddresses: [192.0.2.40]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.40}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: []}}}
    plan:
      vips: {eth0: {controlPlane: [192.0.2.40], default: []}}
      warnings: {shop/web: {reason: AddressTaken, mentions: control-plane address}}
      conditions: {shop/web: False AddressTaken}
      notAnnounced: {shop/web: addressTaken}
