# An address from the DHCP server of the nodes' network. No pool is needed.
apiVersion: v1
kind: Namespace
metadata:
  name: example-dhcp
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-dhcp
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
  namespace: example-dhcp
  annotations:
    kube-vip.io/loadbalancerIPs: 0.0.0.0
    kube-vip.io/loadbalancerHostname: web   # for the server's DNS
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
