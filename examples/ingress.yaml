# The Service of an ingress controller. Change the namespace, the selector and the names of the ports to those of its pods.
# Leave the Namespace out if it exists.
apiVersion: v1
kind: Namespace
metadata:
  name: example-ingress
---
apiVersion: v1
kind: Service
metadata:
  name: ingress
  namespace: example-ingress
  annotations:
    kube-vip.io/loadbalancerIPs: 192.168.0.223   # fixed, because DNS names point to it
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local   # the controller sees the address of the client
  selector:
    app.kubernetes.io/name: ingress-controller
  ports:
  - {name: http, port: 80, targetPort: http}
  - {name: https, port: 443, targetPort: https}
