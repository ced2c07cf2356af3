# kube-vip manifest rbac --controlplane --services --address 192.0.2.75 --leaseName own/lock --enableNodeLabeling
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
  verbs: [list, watch, patch]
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
  name: kube-vip-leases
  namespace: "own"
rules:
- apiGroups: [coordination.k8s.io]   # one for Services, one for the control plane, one per node
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-leases
  namespace: "own"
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
