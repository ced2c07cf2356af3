{{- if (.Values.prometheusRule | default dict).enabled }}
{{- /* The file is a copy of manifests/monitoring/rules.yaml. Each chart takes the alerts of its program. */}}
{{- $rules := list }}
{{- range (first (.Files.Get "files/rules.yaml" | fromYaml).groups).rules }}
{{- if contains "kube_vip_cloud_provider_" .expr }}{{ $rules = append $rules . }}{{ end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kube-vip-cloud-provider.name" . }}-alerts
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kube-vip-cloud-provider.override" (list (include "kube-vip-cloud-provider.labels" . | fromYaml) .Values.prometheusRule.labels) | nindent 4 }}
  {{- with .Values.prometheusRule.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  groups:
  - name: {{ .Chart.Name }}
    rules:
    {{- toYaml $rules | nindent 4 }}
{{- end }}
