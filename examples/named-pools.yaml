# An internal pool for all Services, and a public one that a Service has to ask for. Two Services share the public address.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  pool-internal: |
    addresses: 192.168.0.200-192.168.0.210
  pool-public: |
    addresses: 192.168.0.216/30
    auto-assign: false
    namespaces: [example-pools]
---
apiVersion: v1
kind: Namespace
metadata:
  name: example-pools
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-pools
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
  namespace: example-pools
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  namespace: example-pools
  annotations:
    kube-vip.io/pool: public
    kube-vip.io/sharing-key: shop
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: api
  namespace: example-pools
  annotations:
    kube-vip.io/pool: public
    kube-vip.io/sharing-key: shop
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 8080, targetPort: 8080}
