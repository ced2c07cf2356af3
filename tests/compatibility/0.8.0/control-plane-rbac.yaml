apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip-cp
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: system:kube-vip-cp-role
rules:
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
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
  name: system:kube-vip-cp-binding
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-vip-cp-role
subjects:
- kind: ServiceAccount
  name: kube-vip
  namespace: "kube-system"
- kind: ServiceAccount
  name: kube-vip-cp
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-cp-leases
  namespace: "kube-system"
rules:
- apiGroups: [coordination.k8s.io]   # one for Services, one for the control plane, one per node
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-cp-leases
  namespace: "kube-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip-cp-leases
subjects:
- kind: ServiceAccount
  name: kube-vip
  namespace: "kube-system"
- kind: ServiceAccount
  name: kube-vip-cp
  namespace: "kube-system"
