# kube-vip manifest daemonset --taint --address 192.0.2.1 --k8sConfigPath /etc/kubernetes/admin.conf --helloKeyFile /etc/kubernetes/k
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-vip-cp-ds
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: kube-vip-cp-ds
    app.kubernetes.io/component: announcer
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.9.0"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: kube-vip-cp-ds
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kube-vip-cp-ds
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
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: node-role.kubernetes.io/control-plane, operator: Exists}
            - matchExpressions:
              - {key: node-role.kubernetes.io/master, operator: Exists}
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
          value: "192.0.2.1"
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
          value: "/etc/kubernetes/admin.conf"
        - name: vip_hello_key
          value: "/etc/kubernetes/k"
        livenessProbe:
          httpGet: {path: /livez, port: 2113}
          initialDelaySeconds: 5
          periodSeconds: 10
          timeoutSeconds: 3
        readinessProbe:
          httpGet: {path: /readyz, port: 2113}
          periodSeconds: 5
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
          mountPath: "/etc/kubernetes"
          readOnly: true
        - name: hide-pki
          mountPath: "/etc/kubernetes/pki"
          subPath: kube-vip-empty
          readOnly: true
        - name: hide-tmp
          mountPath: "/etc/kubernetes/tmp"
          subPath: kube-vip-empty
          readOnly: true
      volumes:
      - name: kubernetes
        hostPath:
          path: "/etc/kubernetes"
          type: Directory
      - name: hide-pki
        hostPath:
          path: "/etc/kubernetes/pki"
          type: DirectoryOrCreate
      - name: hide-tmp
        hostPath:
          path: "/etc/kubernetes/tmp"
          type: DirectoryOrCreate
