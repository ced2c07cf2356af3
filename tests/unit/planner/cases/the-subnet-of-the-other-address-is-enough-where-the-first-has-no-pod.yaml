why: >-
  Only n2 still has the IPv6 prefix, which must not take the IPv4 address away. The owner names the address that it may not
  serve, in either order of the families (step 2). A pod on n2 comes first, under the same name of the group (step 3), also while
  it terminates and serves (step 4). It does not count while the hellos of n2 have stopped (step 5). Silence of the only
  node with a pod changes nothing, because its process may restart (step 6). Without pods there is no group (step 7).
steps:
  - given:
      - {address: {link: eth0, address: 192.0.2.1/24}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "192.0.2.10,2001:db8:a::10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
      - {endpoints: {shop/web: [n1]}}
      - {owned: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}
      warnings: {shop/web: {reason: OwnerLacksSubnet, mentions: "2001:db8:a::10 is announced by node n1, which has no address in 2001:db8:a::/64"}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
  - given:
      - kind: Service
        metadata: {namespace: shop, name: web, annotations: {kube-vip.io/loadbalancerIPs: "2001:db8:a::10,192.0.2.10"}}
        spec: {type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]}
    plan:
      candidates: {192.0.2.10: {n1: healthy}}
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}
      warnings: {shop/web: {reason: OwnerLacksSubnet, mentions: "2001:db8:a::10 is announced by node n1, which has no address in 2001:db8:a::/64"}}
      conditions: {shop/web: False NotAnnounced}
      notAnnounced: {shop/web: notReady}
  - given:
      - {endpoints: {shop/web: [n1, n2]}}
      - {owned: {eth0: {default: []}}}
    plan:
      candidates: {192.0.2.10: {n2: healthy}}
      vips: {eth0: {default: [], 192.0.2.10: [192.0.2.10, "2001:db8:a::10"]}}
      warnings: {}
  - given:
      - kind: EndpointSlice
        metadata: {namespace: shop, name: web-1, labels: {kubernetes.io/service-name: web}}
        addressType: IPv4
        endpoints:
          - {addresses: [10.244.1.2], nodeName: n1}
          - {addresses: [10.244.2.2], nodeName: n2, conditions: {ready: false, serving: true, terminating: true}}
    plan:
      candidates: {192.0.2.10: {n2: excluded}}
  - given:
      - {kind: Node, metadata: {name: n2}}
      - {kind: Node, metadata: {name: n3}}
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: "192.0.2.0/24 2001:db8:a::/64"}}}
      - {endpoints: {shop/web: [n1, n2]}}
      - {heard: [n3]}
    plan:
      candidates: {192.0.2.10: {n1: healthy, n2: healthy}}
  - given:
      - {subnets: {nodes: {n1: 192.0.2.0/24, n2: "192.0.2.0/24 2001:db8:a::/64", n3: 192.0.2.0/24}}}
      - {endpoints: {shop/web: [n3]}}
      - {heard: [n2]}
    plan:
      candidates: {192.0.2.10: {n3: healthy}}
  - given:
      - {endpoints: {shop/web: []}}
    plan:
      candidates: {}
      vips: {eth0: {default: []}}
