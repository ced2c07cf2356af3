{{- if (.Values.podMonitor | default dict).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kube-vip-cloud-provider.name" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "kube-vip-cloud-provider.override" (list (include "kube-vip-cloud-provider.labels" . | fromYaml) .Values.podMonitor.labels) | nindent 4 }}
  {{- with .Values.podMonitor.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  namespaceSelector:
    matchNames: [{{ include "kube-vip-cloud-provider.namespace" . }}]
  selector:
    matchLabels:
      {{- include "kube-vip-cloud-provider.selector" . | nindent 6 }}
  podMetricsEndpoints:
  - port: monitoring
{{- end }}
