# Every key of peers and load balancers.
localPeer: {id: Server One, address: "2001:db8::1", port: 10001}
remotePeers:
- {id: server2, address: server2.example.org}
- {id: server3, address: 192.0.2.3, port: 10003}
vip: 192.0.2.100,2001:db8::100
interface: eth0
gratuitousARP: false
startAsLeader: true
helloKeyFile: /proc/version
helloInterval: 20ms
helloPort: 2120
prometheusHTTPServer: 127.0.0.1:2113
notifyCommand: /bin/true
loadBalancers:
- name: web
  type: tcp
  port: 443
  bindToVip: true
  algorithm: roundRobin
  connectTimeout: 500ms
  retries: 1
  idleTimeout: 1h
  slowStart: 30s
  drainTime: 60s
  proxyProtocol: v2
  maxConnections: 1000
  maxConnectionsPerClient: 10
  splice: false
  healthCheck: {type: https, port: 9443, path: /livez, expectStatus: "200-299,401", interval: 1s, timeout: 2s, rise: 3, fall: 4}
  backends:
  - {address: 192.0.2.21, port: 8443, weight: 2}
  - {address: web.example.org, port: 8443, weight: 0}
  - {url: "https://192.0.2.23:8443"}
  - {rawURL: "http://192.0.2.24:8080"}
- {type: udp, port: 53, healthCheck: {type: none}, backends: [{address: "2001:db8::53", port: 53}]}
- {port: 81, algorithm: leastConnections, proxyProtocol: v1, healthCheck: {type: tls}, backends: [{address: 192.0.2.21, port: 81}]}
- {port: 82, healthCheck: {type: connect}, backends: [{address: 192.0.2.21, port: 82}]}
- {port: 83, healthCheck: {type: http, expectStatus: any}, backends: [{address: 192.0.2.21, port: 83}]}
- {port: 84, healthCheck: {type: tcp}, backends: [{address: 192.0.2.21, port: 84}]}
