# A Service on a second network, whose return traffic goes back through the firewall of that network.
# First give the label dmz=true to the nodes whose eth1 is in the DMZ, and give each an IPv4 address there: without one,
# open connections end when the VIP moves, and the Service gets the Warning ConnectionsNotKept.
# For a tagged VLAN, add "vlan: 200" to the pool.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  pool-dmz: |
    addresses: 203.0.113.96/28, 2001:db8:2::100/124
    auto-assign: false
    namespaces: [example-dmz]
    nodes: [dmz=true]
    interface: eth1
    gateway: 203.0.113.1/24, 2001:db8:2::1/64
---
apiVersion: v1
kind: Namespace
metadata:
  name: example-dmz
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-dmz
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
  name: web
  namespace: example-dmz
  annotations:
    kube-vip.io/pool: dmz
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
