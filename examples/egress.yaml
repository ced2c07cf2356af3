# Egress: all pods of the Service connect from its address.
# If the Nodes have no spec.podCIDRs, or the pods are not in them, as with Calico, set egress_podcidr on the DaemonSet first.
apiVersion: v1
kind: Namespace
metadata:
  name: example-egress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: example-egress
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 1
      initContainers:
      - name: wait-for-egress   # so that no connection leaves with the address of the node
        image: busybox:1.37
        command:                # pods have to reach port 2112 of their node; with IPv6 write [$HOST_IP]
        - sh
        - -c
        - until wget -qO- "http://$HOST_IP:2112/egress" | grep -qF "$POD_UID"; do sleep 1; done
        env:
        - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
        - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
      containers:
      - name: web
        image: busybox:1.37
        command: [sh, -c, 'echo "answered by $HOSTNAME" >/tmp/index.html && exec httpd -f -p 8080 -h /tmp']
---
apiVersion: v1
kind: Service
metadata:
  name: web
  namespace: example-egress
  annotations:
    kube-vip.io/loadbalancerIPs: 192.168.0.222
    kube-vip.io/egress: "true"
spec:
  type: LoadBalancer
  selector: {app: web}
  ports:
  - {port: 80, targetPort: 8080}
