why: >-
  Running nodes keep their sessions with that peer, and a rollout would end them. A further peer that is added with an
  error takes nothing away.
steps:
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], announce: bgp}", peer-a: "{address: 192.0.2.1, as: 64501, local-as: 64500, router-id: 192.0.2.11}", peer-b: "{address: 192.0.2.2}"}}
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
      - {endpoints: {shop/web: [n1]}}
    plan:
      problems: ["addresses withheld: correct peer-b: as: the peer needs an AS number; write for example as: 64501"]
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], announce: bgp}", peer-a: "{address: 192.0.2.1, as: 64501, local-as: 64500, router-id: 192.0.2.11}"}}
    plan:
      problems: []
  - given:
      - {pools: {pool-dmz: "{addresses: [192.0.2.16/28], announce: bgp}", peer-a: "{address: 192.0.2.1, as: 64501, local-as: 64500, router-id: 192.0.2.11}", peer-c: "{address: 192.0.2.3}"}}
    plan:
      problems: []
