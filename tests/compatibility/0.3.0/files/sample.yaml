localPeer:
  id: server1
  address: 192.168.0.1
  port: 10000
remotePeers:
- id: server2
  address: 192.168.0.2
  port: 10000
- id: server3
  address: 192.168.0.3
  port: 10000
vip: 192.168.0.100
gratuitousARP: true
singleNode: false
startAsLeader: false
interface: eth0
# helloKeyFile: /etc/kube-vip/key   # the same secret on all peers; without it they talk in the clear
loadBalancers:
- name: Example Load Balancer
  type: tcp
  port: 8443
  bindToVip: false
  healthCheck: {type: tls}   # notices an API server that hangs; {type: https, path: /readyz} also one that is not ready
  # drainTime: 60s   # moves long connections when a backend goes or comes back
  backends:
  - port: 6443
    address: 192.168.0.1
  - port: 6443
    address: 192.168.0.2
  - port: 6443
    address: 192.168.0.3
