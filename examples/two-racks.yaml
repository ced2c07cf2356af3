# Two racks in two subnets: a layer 2 pool for each, a BGP pool for both routers, and one for a single router.
# Label the nodes rack=a or rack=b first.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  pool-rack-a: |
    addresses: 192.168.0.200-192.168.0.210
    auto-assign: false
    nodes: [rack=a]
  pool-rack-b: |
    addresses: 192.168.1.200-192.168.1.210
    auto-assign: false
    nodes: [rack=b]
  pool-routed: |
    addresses: 192.168.20.1-192.168.20.20
    announce: bgp
  pool-partner: |
    addresses: 192.168.30.1-192.168.30.20
    auto-assign: false
    announce: bgp
    peers: [tor-b]
  peer-tor-a: |
    address: gateway
    as: 64501
    local-as: 64500
    nodes: [rack=a]
  peer-tor-b: |
    address: gateway
    as: 64502
    local-as: 64500
    nodes: [rack=b]
---
apiVersion: v1
kind: Namespace
metadata:
  name: example-two-racks
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-two-racks
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, 'echo "answered by $HOSTNAME" >/tmp/index.html && exec httpd -f -p 8080 -h /tmp']
---
apiVersion: v1
kind: Service
metadata:
  name: rack-a
  namespace: example-two-racks
  annotations:
    kube-vip.io/pool: rack-a
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: rack-b
  namespace: example-two-racks
  annotations:
    kube-vip.io/pool: rack-b
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: routed
  namespace: example-two-racks
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: partner
  namespace: example-two-racks
  annotations:
    kube-vip.io/pool: partner
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
