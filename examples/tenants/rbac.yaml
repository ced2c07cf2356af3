# kube-vip has to read the pools.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kube-vip-pools
  namespace: kube-system
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [kubevip]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kube-vip-pools
  namespace: kube-system
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: kube-vip-pools}
subjects:
- {kind: ServiceAccount, name: kube-vip, namespace: kube-system}
