# The Services in the namespace `same` stay as they are, so no message names them.
{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: office}, spec: {addresses: [10.1.0.0/28]}}
---
{apiVersion: metallb.io/v1beta1, kind: L2Advertisement, metadata: {name: all}, spec: {interfaces: [bond0]}}
---
apiVersion: v1
kind: Service
metadata: {name: smtp, namespace: same, annotations: {metallb.io/allow-shared-ip: mail}}
spec: {type: LoadBalancer, ports: [{port: 25}]}
status: {loadBalancer: {ingress: [{ip: 10.1.0.0}]}}
---
apiVersion: v1
kind: Service
metadata: {name: imap, namespace: same, annotations: {metallb.io/allow-shared-ip: mail}}
spec: {type: LoadBalancer, ports: [{port: 143}]}
status: {loadBalancer: {ingress: [{ip: 10.1.0.0}]}}
---
apiVersion: v1
kind: Service
metadata: {name: manifest, namespace: same}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: foreign, namespace: same}
spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerClass: example.com/other}
status: {loadBalancer: {ingress: [{ip: 10.8.0.1}]}}
---
apiVersion: v1
kind: Service
metadata: {name: classed, namespace: differs}
spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerClass: example.com/lb}
status: {loadBalancer: {ingress: [{ip: 10.1.0.9}]}}
---
apiVersion: v1
kind: Service
metadata: {name: fixed, namespace: differs}
spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerIP: 10.9.0.1}
---
apiVersion: v1
kind: Service
metadata: {name: moved, namespace: differs}
spec: {type: LoadBalancer, ports: [{port: 80}]}
status: {loadBalancer: {ingress: [{ip: 10.9.0.2}]}}
---
apiVersion: v1
kind: Service
metadata: {name: pending, namespace: differs, uid: pending}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: refused, namespace: differs, annotations: {metallb.io/loadBalancerIPs: 10.9.0.3}}
spec: {type: LoadBalancer, ports: [{port: 80}]}
status: {loadBalancer: {ingress: [{ip: 10.9.0.3}]}}
---
apiVersion: v1
kind: Service
metadata: {name: unknown, namespace: differs, annotations: {metallb.universe.tf/address-pool: warehouse}}
spec: {type: LoadBalancer, ports: [{port: 80}]}
