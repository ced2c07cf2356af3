why: >-
  n3 is in another rack, and n1 lacks the IPv6 prefix of its own. A pod on n3 is of no use, alone or beside one on n1 (step 2),
  also when kube-vip is gone from that prefix (step 3). With IPv4 first, n1 and n2 are candidates alike, and n1 names the IPv6
  address if it is the owner (step 4).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: "198.51.100.0/24 2001:db8:b::/64"}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8:a::10,192.0.2.10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n3]}}
      - {owned: {eth0: {default: []}}}
    plan:
      candidates: {192.0.2.10: {}}
      delayedWarnings: {shop/web: {reason: NotAnnounced, mentions: its pods are on n3}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: noCandidate}
  - given:
      - {endpoints: {shop/web: [n1, n3]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
      delayedWarnings: {}
  - given:
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: "198.51.100.0/24 2001:db8:b::/64"}, expired: ["2001:db8:a::/64"]}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
  - given:
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: "198.51.100.0/24 2001:db8:b::/64"}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1, n2, n3]}}
      - {owned: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}}
    plan:
      candidates: {192.0.2.10: {n1: healthy, n2: healthy}}
      warnings: {shop/web: {reason: OwnerLacksSubnet, mentions: "2001:db8:a::10 is announced by node n1, which has no address in 2001:db8:a::/64"}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
