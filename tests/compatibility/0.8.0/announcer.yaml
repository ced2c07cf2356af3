# The announcer: makes the addresses of Services reachable. Printed by "kube-vip manifest rbac" and
# "kube-vip manifest daemonset".
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-vip-role
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]   # egress, lost backends: whose the addresses in EndpointSlices are
  resources: [pods]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]   # egress: the network of cluster IPs
  resources: [servicecidrs]
  verbs: [list, watch]
- apiGroups: [coordination.k8s.io]   # read ownership recorded by other nodes and by the original kube-vip
  resources: [leases]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-vip-binding
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-vip-role
subjects:
- kind: ServiceAccount
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-leases
  namespace: "kube-system"
rules:
- apiGroups: [coordination.k8s.io]   # one for Services, one for the control plane, one per node
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-leases
  namespace: "kube-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-leases
subjects:
- kind: ServiceAccount
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-pools
  namespace: "kube-system"
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: ["kubevip"]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-pools
  namespace: "kube-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-pools
subjects:
- kind: ServiceAccount
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-vip-ds
  namespace: "kube-system"
  labels:
    app.kubernetes.io/name: kube-vip-ds
    app.kubernetes.io/component: announcer
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.8.0"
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
        app.kubernetes.io/version: "0.8.0"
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
      containers:
      - name: kube-vip
        image: "localhost/kube-vip:v0.8.0"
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
        - name: svc_enable
          value: "true"
        - name: svc_leasename
          value: "plndr-svcs-lock"
        - name: vip_leaderelection
          value: "true"
        - name: vip_leaseduration
          value: "5"
        - name: vip_renewdeadline
          value: "3"
        - name: vip_retryperiod
          value: "1"
        - name: prometheus_server
          value: ":2112"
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
