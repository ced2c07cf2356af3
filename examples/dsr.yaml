# Direct server return: pods on all nodes answer on one address, and see the address of the client.
apiVersion: v1
kind: Namespace
metadata:
  name: example-dsr
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-dsr
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app: web}
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, 'echo "answered by $HOSTNAME" >/tmp/index.html && exec httpd -f -p 8080 -h /tmp']
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: example-dsr
  annotations:
    kube-vip.io/loadbalancerIPs: 192.168.0.221
    kube-vip.io/dsr: "true"
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
