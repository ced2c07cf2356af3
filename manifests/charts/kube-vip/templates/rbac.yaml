{{- /* The rules are those of "kube-vip manifest rbac". */ -}}
{{- $name := include "kube-vip.name" . -}}
{{- $namespace := include "kube-vip.namespace" . -}}
{{- $env := .Values.env | default dict -}}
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
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]   # egress: whose the addresses in EndpointSlices are
  resources: [pods]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch{{ if include "kube-vip.isTrue" $env.enable_node_labeling }}, patch{{ end }}]
- apiGroups: [networking.k8s.io]   # egress: the network of cluster IPs
  resources: [servicecidrs]
  verbs: [list, watch]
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
{{- /* The name of a Lease may have a namespace before it. */ -}}
{{- $leaseNamespaces := list $namespace -}}
{{- range list $env.svc_leasename $env.vip_leasename -}}
{{- if contains "/" (toString .) }}{{ $leaseNamespaces = append $leaseNamespaces (splitList "/" . | first) }}{{ end -}}
{{- end -}}
{{- range uniq $leaseNamespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ . }}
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
  name: {{ $name }}
  namespace: {{ . }}
  labels:
    {{- include "kube-vip.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- end }}
{{- if include "kube-vip.isTrue" $env.tenant_isolation }}
{{- $poolsNamespace := $env.KUBEVIP_NAMESPACE | default "kube-system" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-pools
  namespace: {{ $poolsNamespace }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ $env.KUBEVIP_CONFIG_MAP | default "kubevip" | quote }}]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-pools
  namespace: {{ $poolsNamespace }}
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
