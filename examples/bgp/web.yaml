# The pool is a subnet that no network has yet.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  cidr-global: 192.168.10.0/24
---
apiVersion: v1
kind: Namespace
metadata:
  name: example-bgp
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-bgp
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
  namespace: example-bgp
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
