# It gets an address from the pool, unless you set the annotation.
apiVersion: v1
kind: Service
metadata:
  name: web
  # annotations: {kube-vip.io/loadbalancerIPs: 192.168.0.230}
spec:
  type: LoadBalancer
  selector:
    app: web
  ports:
  - port: 80
