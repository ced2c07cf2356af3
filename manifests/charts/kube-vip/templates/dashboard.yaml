{{- if (.Values.dashboard | default dict).enabled }}
{{- /* The file is a copy of manifests/monitoring/dashboard.json. The sidecar of Grafana's chart looks for this label. */}}
{{- $labels := set (include "kube-vip.labels" . | fromYaml) "grafana_dashboard" "1" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kube-vip.name" . }}-dashboard
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kube-vip.override" (list $labels .Values.dashboard.labels) | nindent 4 }}
  {{- with .Values.dashboard.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  kube-vip.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
