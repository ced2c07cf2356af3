{{- /* The rules are those of "kube-vip manifest rbac". */ -}}
{{- $name := include "kube-vip.name" . -}}
{{- $namespace := include "kube-vip.namespace" . -}}
{{- $features := include "kube-vip.features" . | fromJson -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount | default dict).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
rules:
{{- if $features.services }}
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]   # egress, lost backends: whose the addresses in EndpointSlices are
  resources: [pods]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]   # egress: the network of cluster IPs
  resources: [servicecidrs]
  verbs: [list, watch]
{{- end }}
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
{{- if $features.readsNodes }}
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch{{ if $features.labelsNode }}, patch{{ end }}]
{{- end }}
- apiGroups: [coordination.k8s.io]   # ownership recorded by other nodes
  resources: [leases]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- range $features.leaseNamespaces }}
{{- /* A kustomization with a namespace refuses two objects of one name. */}}
{{- $role := eq . (first $features.leaseNamespaces) | ternary $name (printf "%s-%s" $name .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ quote . }}
  labels:
    {{- include "kube-vip.labels" $ | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]   # one for Services, one for the control plane, one per node
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ quote . }}
  labels:
    {{- include "kube-vip.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $role }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- end }}
{{- if $features.services }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-pools
  namespace: {{ quote $features.poolsNamespace }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ quote $features.poolsConfigMap }}]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-pools
  namespace: {{ quote $features.poolsNamespace }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}-pools
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- end }}
