{{- $settings := include "kube-vip-cloud-provider.settings" . | fromJson }}
{{- $port := get $settings.flags "secure-port" | default "10258" }}
{{- /* manifests/monitoring/operator.yaml leaves a port named monitoring to the PodMonitor of the chart. */}}
{{- $portName := (.Values.podMonitor | default dict).enabled | default false | ternary "monitoring" "metrics" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "kube-vip-cloud-provider.name" . }}
  namespace: {{ include "kube-vip-cloud-provider.namespace" . }}
  labels:
    {{- include "kube-vip-cloud-provider.labels" . | nindent 4 }}
  {{- with .Values.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  replicas: {{ .Values.replicasCount }}
  selector:
    matchLabels:
      {{- include "kube-vip-cloud-provider.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kube-vip-cloud-provider.override" (list (include "kube-vip-cloud-provider.labels" . | fromYaml) .Values.podLabels) | nindent 8 }}
      {{- $scrape := dict }}
      {{- if and (ne $port "0") (not (hasKey $settings.flags "bind-address")) }}
      {{- $scrape = dict "prometheus.io/scrape" "true" "prometheus.io/port" $port }}
      {{- end }}
      annotations:
        {{- include "kube-vip-cloud-provider.override" (list $scrape .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "kube-vip-cloud-provider.name" . }}
      terminationGracePeriodSeconds: 10
      {{- /* Empty is the default of the official values; null asks for none. */}}
      {{- if kindIs "string" .Values.priorityClassName }}
      priorityClassName: {{ .Values.priorityClassName | default "system-cluster-critical" }}
      {{- end }}
      nodeSelector:
        {{- if not (hasKey (.Values.nodeSelector | default dict) "kubernetes.io/os") }}
        kubernetes.io/os: linux
        {{- end }}
        {{- with .Values.nodeSelector }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- $ofPod := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "seccompProfile" (dict "type" "RuntimeDefault") }}
        {{- if .Values.equinixMetal }}{{ $_ := set $ofPod "fsGroup" 65532 }}{{ end }}
        {{- include "kube-vip-cloud-provider.override" (list $ofPod .Values.podSecurityContext) | nindent 8 }}
      containers:
      - name: {{ include "kube-vip-cloud-provider.name" . }}
        image: {{ include "kube-vip-cloud-provider.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        {{- range $flag, $value := $settings.flags }}
        - {{ kindIs "invalid" $value | ternary (printf "--%s" $flag) (printf "--%s=%v" $flag $value) | quote }}
        {{- end }}
        env:
        {{- range $name, $value := $settings.variables }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
        {{- /* Probes come from outside of the pod. */}}
        {{- if and (ne $port "0") (not (hasKey $settings.flags "bind-address")) }}
        ports:
        - {name: {{ $portName }}, containerPort: {{ $port }}}
        livenessProbe:
          httpGet: {path: /livez, port: {{ $portName }}}
          initialDelaySeconds: 5
          periodSeconds: 10
          timeoutSeconds: 3
        readinessProbe:
          httpGet: {path: /readyz, port: {{ $portName }}}
          periodSeconds: 5
          timeoutSeconds: 3
        {{- end }}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        securityContext:
          {{- $ofContainer := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
          {{- include "kube-vip-cloud-provider.override" (list $ofContainer .Values.securityContext) | nindent 10 }}
        {{- with .Values.equinixMetal }}
        volumeMounts:
        - {name: cloud-sa, mountPath: /etc/cloud-sa, readOnly: true}
      volumes:
      - name: cloud-sa
        secret:
          secretName: {{ quote .secretName }}
          defaultMode: 288   # 0440
        {{- end }}
