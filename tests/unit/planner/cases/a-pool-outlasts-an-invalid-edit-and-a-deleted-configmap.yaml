why: >-
  Only a valid edit changes how an address is announced. When it removes the fields, the Service does not wait for the cloud provider to
  remove the mark. A new mark counts again, because it may come before its edit.
steps:
  - given:
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17, kube-vip.io/announced-by-pool: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], lab/app: [n1]}}
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, announce: layer2}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: {pool-dmz: "{"}}
    plan:
      vips: {eth0: {default: [192.0.2.10], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: null}
    plan:
      vips: {eth0: {default: [192.0.2.10], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.17]}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: [192.0.2.10, 192.0.2.17]}}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17, kube-vip.io/announced-by-pool: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
