why: >-
  Running nodes keep the last valid pool. A rollout has to stop before it has replaced them all. A later
  error leaves a process ready, or the next rollout would replace all nodes at once.
steps:
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {pools: null}
    plan:
      problems: []
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
    plan:
      problems: []
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
          conditions:
            - {type: kube-vip.io/Pool, status: "True", reason: AnnouncedByPool, lastTransitionTime: "2026-01-01T00:00:00Z", message: "pool: dmz=192.0.2.17"}
    plan:
      problems: ["addresses withheld: restore the ConfigMap kube-system/kubevip"]
  - given:
      - kind: Service
        metadata:
          namespace: shop
          name: web
          annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.17", kube-vip.io/announced-by-pool: "192.0.2.17"}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
        status:
          loadBalancer: {ingress: [{ip: "192.0.2.17", ipMode: VIP, ports: [{port: 80, protocol: TCP}]}]}
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, nodes: []}"}}
    plan:
      problems: ["addresses withheld: correct pool-dmz: nodes: the list is empty; add a selector, or remove the field to allow all"]
      withheldVips: [192.0.2.17]
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], announce: layer2}"}}
    plan:
      problems: []
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: {pool-dmz: "{"}}
    plan:
      problems: []
      vips: {eth0: {default: [], "default@pool:dmz": [192.0.2.17]}}
  - given:
      - {pools: {pool-renamed: "{addresses: 192.0.2.16/28, nodes: []}"}}
    plan:
      problems: []
      withheldVips: [192.0.2.17]
