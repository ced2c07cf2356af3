{{/* Name of all objects. */}}
{{- define "kube-vip-cloud-provider.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "kube-vip-cloud-provider.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{/* Labels that select the pods. They cannot be changed in a release. */}}
{{- define "kube-vip-cloud-provider.selector" -}}
app.kubernetes.io/name: {{ include "kube-vip-cloud-provider.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Ours win over commonLabels, because selectors and "kubectl vip" depend on them. */}}
{{- define "kube-vip-cloud-provider.labels" -}}
{{- include "kube-vip-cloud-provider.override" (list (.Values.commonLabels | default dict) (include "kube-vip-cloud-provider.ownLabels" . | fromYaml)) -}}
{{- end -}}

{{- define "kube-vip-cloud-provider.ownLabels" -}}
{{ include "kube-vip-cloud-provider.selector" . }}
app.kubernetes.io/component: cloud-provider
app.kubernetes.io/part-of: kube-vip
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end -}}

{{/* Two maps as one: (list DEFAULTS VALUES). What is in the second wins, also where it is false or empty. */}}
{{- define "kube-vip-cloud-provider.override" -}}
{{- $all := deepCopy (first .) -}}
{{- range $name, $value := last . }}{{ $_ := set $all $name $value }}{{ end -}}
{{- toYaml $all -}}
{{- end -}}

{{/* A value as text. Numbers of YAML are floats, which are printed with an exponent from seven digits on. */}}
{{- define "kube-vip-cloud-provider.text" -}}
{{- if and (kindIs "float64" .) (eq (toString .) (toString (floor .))) }}{{ printf "%.0f" . }}{{ else }}{{ toString . }}{{ end -}}
{{- end -}}

{{- define "kube-vip-cloud-provider.image" -}}
{{- if regexMatch "^(ghcr\\.io/kube-vip|(docker\\.io/)?(plndr|kubevip))/" .Values.image.repository -}}
{{- printf "image.repository: %s is another program, which this chart does not fit; remove it from your values, and replace --reuse-values by --reset-then-reuse-values" .Values.image.repository | fail -}}
{{- end -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default (printf "v%s" .Chart.AppVersion) }}
{{- end -}}

{{/* Name of the Lease: the release, followed by the chart unless that is a part of it. */}}
{{- define "kube-vip-cloud-provider.leaseName" -}}
{{- $chart := .Values.nameOverride | default .Chart.Name -}}
{{- $release := contains $chart .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $chart) -}}
{{- .Values.fullnameOverride | default $release | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* Flags and variables by name, as JSON. Those of the values win, and rbac.yaml follows them. */}}
{{- define "kube-vip-cloud-provider.settings" -}}
{{- $namespace := include "kube-vip-cloud-provider.namespace" . -}}
{{- $flags := dict "leader-elect-resource-name" (include "kube-vip-cloud-provider.leaseName" .) "leader-elect-resource-namespace" $namespace -}}
{{- range $flag, $value := .Values.extraArgs -}}
{{- if not (kindIs "invalid" $value) }}{{ $value = tpl (include "kube-vip-cloud-provider.text" $value) $ }}{{ end -}}
{{- $_ := set $flags $flag $value -}}
{{- end -}}
{{- $configMap := .Values.configMapName | default (include "kube-vip-cloud-provider.name" .) -}}
{{- $variables := dict "KUBEVIP_NAMESPACE" $namespace "KUBEVIP_CONFIG_MAP" $configMap -}}
{{- if .Values.enableloadbalancerClass }}{{ $_ := set $variables "KUBEVIP_ENABLE_LOADBALANCERCLASS" "true" }}{{ end -}}
{{- if ne $namespace "kube-system" -}}
{{- $_ := printf "kube-system/plndr-cp-lock,%s/plndr-cp-lock" $namespace | set $variables "KUBEVIP_CONTROL_PLANE_LEASES" -}}
{{- end -}}
{{- with .Values.equinixMetal -}}
{{- $_ := set $variables "KUBEVIP_PROVIDER_CONFIG" "/etc/cloud-sa/cloud-sa.json" -}}
{{- $_ := .freeUnusedReservations | default false | toString | set $variables "KUBEVIP_FREE_UNUSED_RESERVATIONS" -}}
{{- end -}}
{{- range $name, $value := .Values.extraEnv }}{{ $_ := include "kube-vip-cloud-provider.text" $value | set $variables $name }}{{ end -}}
{{- dict "flags" $flags "variables" $variables | toJson -}}
{{- end -}}
