# Every key of peers and load balancers that came with 0.3.0.
x-backends: &backends
- {address: 192.0.2.21, port: 8443}
- {address: 192.0.2.22, port: 8443, backup: true}
localPeer: {id: a, address: 192.0.2.1}
remotePeers:
- {id: b, address: 192.0.2.2}
interface: eth0
helloKeyFile: /proc/version
vips:
- name: web
  address: 192.0.2.100/24,2001:db8::100/64
  interface: eth1
  preferredPeer: b
  preemptDelay: 30s
  healthCheck: {type: http, address: 127.0.0.2, port: 8080, path: /healthz}
- name: dns
  address: 192.0.2.101
  preferredPeer: a
  healthCheck: {command: [/bin/true, --quiet], interval: 2s, timeout: 3s, rise: 3, fall: 4}
- {name: words, address: 192.0.2.102, healthCheck: {command: /bin/true --quiet}}
- {name: port, address: 192.0.2.103, healthCheck: {port: 25}}
loadBalancers:
- name: web
  port: 443
  vip: web
  algorithm: source
  closeOnDown: true
  closeOnFailback: true
  logConnections: true
  maxConnectionsPerClient: off
  healthCheck: {type: https, method: HEAD, host: web.example.org, sni: tls.example.org}
  backends: *backends
- {port: 6379, healthCheck: {send: 'PING\r\n', expect: '+PONG\x0D'}, backends: *backends}
- {port: 81, healthCheck: {type: halfOpen}, backends: *backends}
- {port: 82, healthCheck: {type: http, method: OPTIONS, expect: ok}, backends: *backends}
- {type: udp, port: 53, healthCheck: {type: passive}, backends: *backends}
- {type: udp, port: 54, healthCheck: off, backends: *backends}
