# Without a cluster: three hosts share a VIP and balance its port 80 over two web servers.
# This is /etc/kube-vip/config.yaml. It is the same on all hosts, except for localPeer.
localPeer: {id: lb1, address: 192.168.0.11}
remotePeers:
- {id: lb1, address: 192.168.0.11}
- {id: lb2, address: 192.168.0.12}
- {id: lb3, address: 192.168.0.13}
vip: 192.168.0.100
interface: eth0
# Make the key once, and copy it to the other hosts: (umask 077; head -c 32 /dev/urandom | base64 > /etc/kube-vip/key)
helloKeyFile: /etc/kube-vip/key
loadBalancers:
- name: web
  port: 80
  backends:
  - {address: 192.168.0.21, port: 8080}
  - {address: 192.168.0.22, port: 8080}
