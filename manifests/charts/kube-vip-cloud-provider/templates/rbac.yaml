{{- /* The rules are those of manifests/cloud-provider.yaml; the ConfigMap and the Lease have the names of the values. */ -}}
{{- $name := include "kube-vip-cloud-provider.name" . -}}
{{- $namespace := include "kube-vip-cloud-provider.namespace" . -}}
{{- $settings := include "kube-vip-cloud-provider.settings" . | fromJson -}}
{{- $poolsNamespace := $settings.variables.KUBEVIP_NAMESPACE -}}
{{- $leaseNamespace := get $settings.flags "leader-elect-resource-namespace" -}}
{{- $controlPlaneLeases := dict -}}
{{- range $settings.variables.KUBEVIP_CONTROL_PLANE_LEASES | default "kube-system/plndr-cp-lock" | nospace | splitList "," -}}
{{- $parts := splitList "/" . -}}
{{- $_ := append (get $controlPlaneLeases (first $parts) | default list) (last $parts) | set $controlPlaneLeases (first $parts) -}}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch, patch]
- apiGroups: [""]   # the condition kube-vip.io/Ready
  resources: [services/status]
  verbs: [patch]
- apiGroups: [""]   # to name a ConfigMap with pools that is in the wrong place
  resources: [configmaps]
  resourceNames: {{ list $settings.variables.KUBEVIP_CONFIG_MAP "kubevip" "kube-vip" | uniq | toJson }}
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
{{- if .Values.equinixMetal }}
- apiGroups: [""]   # its UID is in the tags of reservations
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- range concat (list $poolsNamespace $leaseNamespace "kube-system") (keys $controlPlaneLeases | sortAlpha) | uniq }}
{{- /* A kustomization with a namespace refuses two objects of one name. */}}
{{- $role := eq . $leaseNamespace | ternary $name (printf "%s-%s" $name .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $role }}
  namespace: {{ . }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" $ | nindent 4 }}
rules:
{{- if eq . $poolsNamespace }}
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ quote $settings.variables.KUBEVIP_CONFIG_MAP }}]
  verbs: [list, watch]
{{- end }}
{{- if eq . $leaseNamespace }}
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ get $settings.flags "leader-elect-resource-name" | quote }}]
  verbs: [get, update]
- apiGroups: [coordination.k8s.io]   # a name cannot be asked for before there is one
  resources: [leases]
  verbs: [create]
{{- end }}
{{- if eq . "kube-system" }}
- apiGroups: [""]   # where the control plane is reached, on clusters made by kubeadm
  resources: [configmaps]
  resourceNames: [kubeadm-config]
  verbs: [list, watch]
{{- end }}
{{- with get $controlPlaneLeases . }}
- apiGroups: [coordination.k8s.io]   # the control plane's VIP, as the announcer notes it
  resources: [leases]
  resourceNames: {{ toJson . }}
  verbs: [list, watch]
- apiGroups: [coordination.k8s.io]   # whether any announcer runs
  resources: [leases]
  resourceNames: [plndr-svcs-lock]
  verbs: [list]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $role }}
  namespace: {{ . }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $role }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $namespace }}
{{- end }}
