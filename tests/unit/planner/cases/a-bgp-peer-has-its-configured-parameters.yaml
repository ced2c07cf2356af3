why: The planner adds the addresses of this node to a peer and changes nothing else about it.
config:
  bgp_enable: true
  bgp_as: 65010
  bgp_peers: "198.51.100.254:65001:secret:true:1179:med=10;role=customer;graceful_notification=true:true;400;300;5"
  bgp_hold_time: 12
  bgp_keepalive_interval: 4
steps:
  - given: []
    plan:
      peers:
        198.51.100.254:
          port: 1179
          localAS: 65010
          peerAS: 65001
          password: secret
          maxHops: 50
          holdSeconds: 12
          keepaliveSeconds: 4
          bfd: {transmitMs: 300, receiveMs: 400, multiplier: 5}
          role: customer
          gracefulNotification: true
          attributes: {med: 10}
