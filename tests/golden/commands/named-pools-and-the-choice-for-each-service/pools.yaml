apiVersion: v1
kind: ConfigMap
metadata: {name: kubevip, namespace: kube-system}
data:
  range-global: 192.0.2.10-192.0.2.30
  pool-dmz: |
    addresses: 192.0.2.16/30
    autoAssign: false
    namespaces: shop
  pool-edge: |
    addresses: [198.51.100.8/29]
    services: [tier=public]
    priority: 10
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop, annotations: {kube-vip.io/pool: dmz}}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: mail, labels: {tier: public}}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: wiki}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: test, namespace: lab, annotations: {kube-vip.io/pool: dmz}}
spec: {type: LoadBalancer, ports: [{port: 80}]}
---
apiVersion: v1
kind: Service
metadata: {name: database}
spec: {ports: [{port: 5432}]}
