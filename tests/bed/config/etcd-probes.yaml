# A patch for kubeadm. etcd 3.4 has /health, and neither /livez nor /readyz: the kubelet would restart it again and again.
spec:
  containers:
  - name: etcd
    livenessProbe: {httpGet: {path: /health}}
    readinessProbe: {httpGet: {path: /health}}
    startupProbe: {httpGet: {path: /health}}
