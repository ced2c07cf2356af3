# kube-vip-cloud-provider: gives Services of type LoadBalancer their addresses, from the ConfigMap kube-system/kubevip.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip-cloud-controller
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-vip-cloud-controller-role
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch, patch]
- apiGroups: [""]   # the condition kube-vip.io/Ready
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]   # to name a ConfigMap with pools that is in the wrong place
  resources: [configmaps]
  resourceNames: [kubevip, kube-vip]
  verbs: [list]
- apiGroups: [""]   # their addresses are not given to Services
  resources: [nodes]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]   # the API servers' own addresses; for "addresses: nodes", which nodes have a ready pod
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: system:kube-vip-cloud-controller-binding
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-vip-cloud-controller-role
subjects:
- kind: ServiceAccount
  name: kube-vip-cloud-controller
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-cloud-controller
  namespace: kube-system
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kubevip]
  verbs: [list, watch]
- apiGroups: [""]   # where the control plane is reached, on clusters made by kubeadm
  resources: [configmaps]
  resourceNames: [kubeadm-config]
  verbs: [list, watch]
- apiGroups: [coordination.k8s.io]   # the control plane's VIP, as the announcer notes it
  resources: [leases]
  resourceNames: [plndr-cp-lock]
  verbs: [list, watch]
- apiGroups: [coordination.k8s.io]   # whether any announcer runs
  resources: [leases]
  resourceNames: [plndr-svcs-lock]
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [kube-vip-cloud-controller]
  verbs: [get, update]
- apiGroups: [coordination.k8s.io]   # a name cannot be asked for before there is one
  resources: [leases]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-cloud-controller
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-cloud-controller
subjects:
- kind: ServiceAccount
  name: kube-vip-cloud-controller
  namespace: kube-system
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kube-vip-cloud-provider
  namespace: kube-system
  labels:
    app: kube-vip
    component: kube-vip-cloud-provider
    app.kubernetes.io/name: kube-vip-cloud-provider
    app.kubernetes.io/component: cloud-provider
    app.kubernetes.io/part-of: kube-vip
    app.kubernetes.io/version: "0.8.0"
spec:
  serviceName: kube-vip-cloud-provider
  replicas: 2   # a pod of a StatefulSet is not replaced while its node is lost
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: kube-vip
      component: kube-vip-cloud-provider
  template:
    metadata:
      labels:
        app: kube-vip
        component: kube-vip-cloud-provider
        app.kubernetes.io/name: kube-vip-cloud-provider
        app.kubernetes.io/component: cloud-provider
        app.kubernetes.io/part-of: kube-vip
        app.kubernetes.io/version: "0.8.0"
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "10258"
    spec:
      serviceAccountName: kube-vip-cloud-controller
      priorityClassName: system-cluster-critical
      terminationGracePeriodSeconds: 10
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - {key: node-role.kubernetes.io/master, effect: NoSchedule, operator: Exists}
      - {key: node-role.kubernetes.io/control-plane, effect: NoSchedule, operator: Exists}
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 10
            preference:
              matchExpressions:
              - {key: node-role.kubernetes.io/control-plane, operator: Exists}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: kube-vip
                  component: kube-vip-cloud-provider
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: kube-vip-cloud-provider
        image: localhost/kube-vip-cloud-provider:v0.8.0
        imagePullPolicy: IfNotPresent
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        - --leader-elect-resource-name=kube-vip-cloud-controller
        ports:
        - {name: metrics, containerPort: 10258}
        livenessProbe:
          httpGet: {path: /livez, port: metrics}
          initialDelaySeconds: 5
          periodSeconds: 10
          timeoutSeconds: 3
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          periodSeconds: 5
          timeoutSeconds: 3
        resources:
          requests: {cpu: 50m, memory: 32Mi}
          limits: {memory: 128Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
