{{/* Name of all objects. */}}
{{- define "kube-vip.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "kube-vip.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{/* Labels that select the pods. They cannot be changed in a release. */}}
{{- define "kube-vip.selector" -}}
app.kubernetes.io/name: {{ include "kube-vip.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Ours win over commonLabels, because selectors and "kubectl vip" depend on them. */}}
{{- define "kube-vip.labels" -}}
{{- include "kube-vip.override" (list (.Values.commonLabels | default dict) (include "kube-vip.ownLabels" . | fromYaml)) -}}
{{- end -}}

{{- define "kube-vip.ownLabels" -}}
{{ include "kube-vip.selector" . }}
app.kubernetes.io/component: announcer
app.kubernetes.io/part-of: kube-vip
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- end -}}

{{/* Two maps as one: (list DEFAULTS VALUES). What is in the second wins, also where it is false or empty. */}}
{{- define "kube-vip.override" -}}
{{- $all := deepCopy (first .) -}}
{{- range $name, $value := last . }}{{ $_ := set $all $name $value }}{{ end -}}
{{- toYaml $all -}}
{{- end -}}

{{/* A value as text. Numbers of YAML are floats, which are printed with an exponent from seven digits on. */}}
{{- define "kube-vip.text" -}}
{{- if and (kindIs "float64" .) (eq (toString .) (toString (floor .))) }}{{ printf "%.0f" . }}{{ else }}{{ toString . }}{{ end -}}
{{- end -}}

{{/* "true" if the program reads the value so, else nothing. */}}
{{- define "kube-vip.isTrue" -}}
{{- if has (toString .) (list "1" "t" "T" "true" "TRUE" "True") }}true{{ end -}}
{{- end -}}

{{- define "kube-vip.image" -}}
{{- if regexMatch "^(ghcr\\.io/kube-vip|(docker\\.io/)?(plndr|kubevip))/" .Values.image.repository -}}
{{- printf "image.repository: %s is another program, which this chart does not fit; remove it from your values, and replace --reuse-values by --reset-then-reuse-values" .Values.image.repository | fail -}}
{{- end -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default (printf "v%s" .Chart.AppVersion) }}
{{- end -}}

{{/* Variables of the container. Each name is there once: the API server refuses others. */}}
{{- define "kube-vip.env" -}}
{{- $env := .Values.env | default dict -}}
{{- $all := dict "vip_nodename" (dict "valueFrom" (dict "fieldRef" (dict "fieldPath" "spec.nodeName"))) -}}
{{- if and (include "kube-vip.isTrue" $env.cp_enable) (not (or $env.address $env.vip_address)) -}}
{{- $address := (.Values.config | default dict).address | required "config.address: set the address of the control plane, because env.cp_enable is true" -}}
{{- $_ := set $all "address" (dict "value" $address) -}}
{{- end -}}
{{- range $name, $value := $env -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $name (dict "value" (include "kube-vip.text" $value)) }}{{ end -}}
{{- end -}}
{{- range $name, $value := (include "kube-vip.features" . | fromJson).poolsVariables }}{{ $_ := set $all $name (dict "value" $value) }}{{ end -}}
{{- range (include "kube-vip.features" . | fromJson).unusedVariables }}{{ $_ := unset $all . }}{{ end -}}
{{- range $name, $source := .Values.envValueFrom }}{{ $_ := set $all $name (dict "valueFrom" $source) }}{{ end -}}
{{- range $name, $variable := $all }}
- name: {{ $name }}
  {{- toYaml $variable | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* Address of metrics and probes, such as :2112; empty where it is off, or where only the pod knows it. */}}
{{- define "kube-vip.httpAddress" -}}
{{- $args := .Values.extraArgs | default dict -}}
{{- if hasKey $args "prometheusHTTPServer" -}}
{{- $args.prometheusHTTPServer | default "" -}}
{{- else if not (hasKey (.Values.envValueFrom | default dict) "prometheus_server") -}}
{{- (.Values.env | default dict).prometheus_server | default ":2112" -}}
{{- end -}}
{{- end -}}

{{/* Annotations by which Prometheus finds the metrics, where other hosts can reach them. */}}
{{- define "kube-vip.scrapeAnnotations" -}}
{{- $address := include "kube-vip.httpAddress" . -}}
{{- $port := regexFind "[0-9]+$" $address -}}
{{- if and $port (not (regexMatch "^(127\\.|localhost|\\[::1\\])" $address)) -}}
prometheus.io/scrape: "true"
prometheus.io/port: {{ quote $port }}
{{- end -}}
{{- end -}}

{{/* An HTTP request of a probe: (list CONTEXT PATH). */}}
{{- define "kube-vip.httpGet" -}}
{{- $address := include "kube-vip.httpAddress" (first .) -}}
{{- $port := regexFind "[0-9]+$" $address -}}
{{- $host := trimSuffix (printf ":%s" $port) $address | trimAll "[]" -}}
{path: {{ last . }}, port: {{ $port }}{{ if not (has $host (list "" "0.0.0.0" "::")) }}, host: {{ quote $host }}{{ end }}}
{{- end -}}

{{/* Defaults for the container's securityContext; none that contradict what the values ask for. */}}
{{- define "kube-vip.restrictions" -}}
{{- $context := .Values.securityContext | default dict -}}
{{- $capabilities := ($context.capabilities | default dict).add | default list -}}
{{- if $context.privileged -}}
{}
{{- else -}}
readOnlyRootFilesystem: true
{{- if not (or (has "SYS_ADMIN" $capabilities) (has "CAP_SYS_ADMIN" $capabilities)) }}
allowPrivilegeEscalation: false
{{- end }}
{{- if not (.Values.podSecurityContext | default dict).seccompProfile }}
seccompProfile: {type: RuntimeDefault}
{{- end }}
{{- end -}}
{{- end -}}

{{/* Those of the values; if these are empty, those of the manifest; if they are null, none. The socket buffers of a load balancer count as its memory, so that has no limit. */}}
{{- define "kube-vip.resources" -}}
{{- if or .Values.resources (kindIs "invalid" .Values.resources) -}}
{{- toYaml (.Values.resources | default dict) -}}
{{- else -}}
requests: {cpu: 100m, memory: 32Mi}
{{- if not (include "kube-vip.features" . | fromJson).loadBalancer }}
limits: {memory: 128Mi}
{{- end }}
{{- end -}}
{{- end -}}
