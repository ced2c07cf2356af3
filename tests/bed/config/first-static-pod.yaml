# A static pod as kube-vip 0.1 printed it: the file is mounted alone, and nothing is writable. Values in @ come from bed.sh.
apiVersion: v1
kind: Pod
metadata: {name: kube-vip, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: kube-vip
    image: "@IMAGE@"
    command: [/kube-vip, start, -c, /vip.yaml]
    securityContext: {capabilities: {add: [NET_ADMIN, SYS_TIME]}}
    volumeMounts: [{name: config, mountPath: /vip.yaml}]
  volumes: [{name: config, hostPath: {path: /etc/kube-vip/config.yaml}}]
