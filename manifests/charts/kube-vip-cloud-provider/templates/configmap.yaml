{{- with (.Values.cm | default dict).data }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kube-vip-cloud-provider.name" $ }}
  namespace: {{ include "kube-vip-cloud-provider.namespace" $ }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" $ | nindent 4 }}
data:
  {{- range $key, $value := . }}
  {{- if kindIs "map" $value }}
  {{ $key }}: |
    {{- toYaml $value | nindent 4 }}
  {{- else }}
  {{ $key }}: {{ include "kube-vip-cloud-provider.text" $value | quote }}
  {{- end }}
  {{- end }}
{{- end }}
