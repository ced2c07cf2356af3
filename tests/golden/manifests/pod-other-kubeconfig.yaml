# kube-vip manifest pod --address 192.0.2.75 --k8sConfigPath /etc/rancher/k3s/k3s.yaml
apiVersion: v1
kind: Pod
metadata:
  name: kube-vip
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: kube-vip
    app.kubernetes.io/component: announcer
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.9.0"
  annotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "2113"
spec:
  automountServiceAccountToken: false
  hostNetwork: true
  priorityClassName: system-node-critical
  terminationGracePeriodSeconds: 10
  priority: 2000001000
  containers:
  - name: kube-vip
    image: "localhost/kube-vip:v0.9.0"
    imagePullPolicy: IfNotPresent
    terminationMessagePolicy: FallbackToLogsOnError
    args: [manager]
    env:
    - name: vip_nodename
      valueFrom:
        fieldRef:
          fieldPath: spec.nodeName
    - name: vip_arp
      value: "true"
    - name: port
      value: "6443"
    - name: cp_enable
      value: "true"
    - name: cp_namespace
      value: "kube-system"
    - name: address
      value: "192.0.2.75"
    - name: vip_leaderelection
      value: "true"
    - name: vip_leasename
      value: "plndr-cp-lock"
    - name: vip_leaseduration
      value: "5"
    - name: vip_renewdeadline
      value: "3"
    - name: vip_retryperiod
      value: "1"
    - name: prometheus_server
      value: ":2113"
    - name: k8s_config_file
      value: "/etc/rancher/k3s/k3s.yaml"
    livenessProbe:
      httpGet: {path: /livez, port: 2113}
      initialDelaySeconds: 5
      periodSeconds: 10
      timeoutSeconds: 3
    resources:
      requests: {cpu: 100m, memory: 32Mi}
      limits: {memory: 128Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
        add: [NET_ADMIN, NET_RAW, IPC_LOCK]
      seccompProfile: {type: RuntimeDefault}
    volumeMounts:
    - name: kubernetes
      mountPath: "/etc/rancher/k3s"
      readOnly: true
  volumes:
  - name: kubernetes
    hostPath:
      path: "/etc/rancher/k3s"
      type: Directory
