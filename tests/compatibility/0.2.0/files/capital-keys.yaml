# Keys as the fields of Go are spelt, and the type http, which is served as tcp.
LocalPeer: {ID: a, Address: 192.0.2.1, Port: 10000}
RemotePeers: [{ID: b, Address: 192.0.2.2, Port: 10000}]
VIP: 192.0.2.100
GratuitousARP: true
SingleNode: false
StartAsLeader: false
Interface: ens192
LoadBalancers:
- {Name: Ingress, Type: http, Port: 80, BindToVip: true, Backends: [{Address: 192.0.2.1, Port: 8080}]}
