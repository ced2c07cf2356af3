# The ConfigMap of MetalLB before 0.13. The label of the second peer is not indented far enough.
apiVersion: v1
kind: ConfigMap
metadata: {name: metallb, namespace: lb}
data:
  config: |
    bgp-communities: {site: "65010:7"}
    bfd-profiles: [{name: slow, detect-multiplier: 5}]
    peers:
    - {my-asn: 65010, peer-asn: 65010, peer-address: "fd00::1", password: hunter2, bfd-profile: slow}
    - my-asn: 65010
      peer-asn: 65010
      peer-address: 10.0.0.1
      node-selectors:
      - match-labels:
        rack: b
    address-pools:
    - name: campus
      protocol: bgp
      addresses: [10.7.0.0/22]
      avoid-buggy-ips: true
      auto-assign: false
      bgp-advertisements:
      - {aggregation-length: 22}
      - {localpref: 250, communities: [site]}
