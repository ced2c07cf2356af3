{{- /* Peers in the ConfigMap may name passwords in this Secret. A mount of the values at the same path replaces it. */ -}}
{{- $volumes := .Values.volumes | default list -}}
{{- $mounts := .Values.volumeMounts | default list -}}
{{- $mountsPasswords := (include "kube-vip.features" . | fromJson).services -}}
{{- range $mounts }}{{ if eq (clean (toString .mountPath)) "/etc/kube-vip-bgp" }}{{ $mountsPasswords = false }}{{ end }}{{ end -}}
{{- if $mountsPasswords -}}
  {{- $secret := dict "secretName" "kube-vip-bgp" "defaultMode" 256 "optional" true -}}
  {{- $volumes = append $volumes (dict "name" "kube-vip-bgp-passwords" "secret" $secret) -}}
  {{- $mounts = append $mounts (dict "name" "kube-vip-bgp-passwords" "mountPath" "/etc/kube-vip-bgp" "readOnly" true) -}}
{{- end -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ include "kube-vip.name" . }}
  namespace: {{ include "kube-vip.namespace" . }}
  labels:
    {{- include "kube-vip.labels" . | nindent 4 }}
  {{- with .Values.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "kube-vip.selector" . | nindent 6 }}
  {{- with .Values.updateStrategy }}
  updateStrategy:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- $labels := include "kube-vip.override" (list (include "kube-vip.labels" . | fromYaml) .Values.extraLabels) | fromYaml }}
        {{- include "kube-vip.override" (list $labels .Values.podLabels) | nindent 8 }}
      annotations:
        {{- include "kube-vip.override" (list (include "kube-vip.scrapeAnnotations" . | fromYaml) .Values.podAnnotations) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "kube-vip.name" . }}
      hostNetwork: true
      terminationGracePeriodSeconds: 10
      {{- /* Empty is the default of the official values; null asks for none. */}}
      {{- if kindIs "string" .Values.priorityClassName }}
      priorityClassName: {{ .Values.priorityClassName | default "system-node-critical" }}
      {{- end }}
      nodeSelector:
        {{- include "kube-vip.override" (list (dict "kubernetes.io/os" "linux") .Values.nodeSelector) | nindent 8 }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.hostAliases }}
      hostAliases:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.podSecurityContext }}
      securityContext:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
      - name: kube-vip
        image: {{ include "kube-vip.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        - manager
        {{- range $flag, $value := .Values.extraArgs }}
        {{- if kindIs "invalid" $value }}
        - --{{ $flag }}
        {{- else }}
        - {{ printf "--%s=%s" $flag (tpl (include "kube-vip.text" $value) $) | quote }}
        {{- end }}
        {{- end }}
        env:
        {{- include "kube-vip.env" . | trim | nindent 8 }}
        {{- with .Values.envFrom }}
        envFrom:
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- if include "kube-vip.httpAddress" . }}
        {{- if (.Values.podMonitor | default dict).enabled }}
        {{- /* On the host's network a port that is listed here keeps other pods with it off the node. */}}
        ports:
        - {name: monitoring, containerPort: {{ include "kube-vip.httpAddress" . | regexFind "[0-9]+$" }}, protocol: TCP}
        {{- end }}
        livenessProbe:
          httpGet: {{ include "kube-vip.httpGet" (list . "/livez") }}
          initialDelaySeconds: 5
          periodSeconds: 10
          timeoutSeconds: 3
        readinessProbe:
          httpGet: {{ include "kube-vip.httpGet" (list . "/readyz") }}
          periodSeconds: 5
          timeoutSeconds: 3
        {{- end }}
        resources:
          {{- include "kube-vip.resources" . | nindent 10 }}
        securityContext:
          {{- include "kube-vip.securityContext" . | nindent 10 }}
        {{- with $mounts }}
        volumeMounts:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      {{- with $volumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
