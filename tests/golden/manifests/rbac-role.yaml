# kube-vip manifest rbac --role --rolebinding
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-vip
  namespace: "kube-system"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip
  namespace: "kube-system"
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
- apiGroups: [coordination.k8s.io]   # read ownership recorded by other nodes and by the original kube-vip
  resources: [leases]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip
  namespace: "kube-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kube-vip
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
  verbs: [get, create, update, list, watch]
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
