# kube-vip manifest daemonset --interface lo --address 192.168.0.40 --inCluster --taint --controlplane --services --bgp --localAS 65000 --bgpRouterID 192.168.0.2 --bgppeers 192.168.0.10:65000::false,192.168.0.11:65000::false
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-vip-ds
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: kube-vip-ds
    app.kubernetes.io/component: announcer
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.9.0"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: kube-vip-ds
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      maxUnavailable: 1
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kube-vip-ds
        app.kubernetes.io/component: announcer
        app.kubernetes.io/part-of: kube-vip
        app.kubernetes.io/version: "0.9.0"
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "2112"
    spec:
      serviceAccountName: kube-vip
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
          value: "false"
        - name: port
          value: "6443"
        - name: vip_interface
          value: "lo"
        - name: cp_enable
          value: "true"
        - name: cp_namespace
          value: "kube-system"
        - name: address
          value: "192.168.0.40"
        - name: svc_enable
          value: "true"
        - name: svc_leasename
          value: "plndr-svcs-lock"
        - name: vip_leasename
          value: "plndr-cp-lock"
        - name: vip_leaseduration
          value: "5"
        - name: vip_renewdeadline
          value: "3"
        - name: vip_retryperiod
          value: "1"
        - name: prometheus_server
          value: ":2112"
        - name: bgp_enable
          value: "true"
        - name: bgp_as
          value: "65000"
        - name: bgp_peers
          value: "192.168.0.10:65000::false,192.168.0.11:65000::false"
        - name: bgp_routerid
          value: "192.168.0.2"
        livenessProbe:
          httpGet: {path: /livez, port: 2112}
          initialDelaySeconds: 5
          periodSeconds: 10
          timeoutSeconds: 3
        readinessProbe:
          httpGet: {path: /readyz, port: 2112}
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
        - name: bgp-passwords
          mountPath: "/etc/kube-vip-bgp"
          readOnly: true
      volumes:
      - name: bgp-passwords
        secret:
          secretName: kube-vip-bgp
          defaultMode: 256
          optional: true
