# A tenant with ten addresses of its own. A Service that asks for another one gets the Event NotAllowed.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kubevip
  namespace: kube-system
data:
  range-global: 192.168.0.200-192.168.0.210
  range-example-shop: 192.168.0.211-192.168.0.220
  allow-features-example-shop: egress
---
apiVersion: v1
kind: Namespace
metadata:
  name: example-shop
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: load-balancers
  namespace: example-shop
spec:
  hard:
    services.loadbalancers: "10"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-shop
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
  namespace: example-shop
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
