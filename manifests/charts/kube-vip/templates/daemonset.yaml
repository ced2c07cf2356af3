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
        {{- include "kube-vip.override" (list (include "kube-vip.labels" . | fromYaml) .Values.extraLabels) | nindent 8 }}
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
        {{- with .Values.volumeMounts }}
        volumeMounts:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      {{- with .Values.volumes }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
