why: The default settings could announce the address on the wrong network. Other Services need no ConfigMap.
steps:
  - given:
      - kind: Service
        metadata: {namespace: lab, name: app, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.10}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: 192.0.2.17, kube-vip.io/announced-by-pool: 192.0.2.17}}
        spec: {type: LoadBalancer, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1], lab/app: [n1]}}
      - {owned: {eth0: {default: [192.0.2.10]}}}
      - {forbidden: [pools]}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: grant list and watch}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: poolUnknown}
  - given:
      - {pools: null}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: does not exist}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: poolUnknown}
  - given:
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, anounce: layer2}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: that pool is invalid}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: poolUnknown}
  - given:
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10]}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: no pool of the ConfigMap}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: poolUnknown}
  - given:
      - {pools: {pool-dmz: "{addresses: 192.0.2.16/28, announce: layer2}"}}
    plan:
      vips: {eth0: {default: [192.0.2.10], "default@pool:dmz": [192.0.2.17]}}
