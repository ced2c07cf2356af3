{{/*
The settings that decide on rights, as the program reads them, by their variable; "" where the values have none. "hasUnknown" says that
some may come from a Secret, a ConfigMap or a file, which a chart cannot read.
*/}}
{{- define "kube-vip.settings" -}}
{{- /* Each is the variable, the flag, and former names, which count as both. */ -}}
{{- $table := list
  (list "svc_enable" "services")
  (list "cp_enable" "controlplane" "controlPlane" "enableControlPane")
  (list "address" "address" "vip" "vip_address")
  (list "svc_leasename" "servicesLeaseName")
  (list "vip_leasename" "leaseName")
  (list "enable_node_labeling" "enableNodeLabeling")
  (list "tenant_isolation" "tenantIsolation")
  (list "KUBEVIP_NAMESPACE" "poolsNamespace")
  (list "KUBEVIP_CONFIG_MAP" "poolsConfigMap")
  (list "bgp_enable" "bgp")
  (list "bgp_listen" "bgpListen")
  (list "annotation" "annotations")
  (list "vip_cloud_api_file" "cloudAPIFile")
  (list "vip_provider_id" "providerID")
  (list "lb_enable" "enableLoadBalancer")
  (list "lb_port" "lbPort")
  (list "lb_backends" "lbBackends")
  (list "vip_singlenode" "singleNode" "s")
  (list "vip_leaderelection" "leaderElection")
  (list "config_file" "config-file")
-}}
{{- $env := .Values.env | default dict -}}
{{- $args := .Values.extraArgs | default dict -}}
{{- $hasUnknown := not (empty .Values.envFrom) -}}
{{- $settings := dict -}}
{{- range $names := $table -}}
  {{- $variable := first $names -}}
  {{- $formerNames := rest (rest $names) -}}
  {{- /* The last one wins: a flag over a variable, and the current name over a former one. */ -}}
  {{- $value := "" -}}
  {{- range append $formerNames $variable -}}
    {{- if hasKey ($.Values.envValueFrom | default dict) . }}{{ $hasUnknown = true }}{{ end -}}
    {{- if not (kindIs "invalid" (index $env .)) }}{{ $value = include "kube-vip.text" (index $env .) | default $value }}{{ end -}}
  {{- end -}}
  {{- range append $formerNames (index $names 1) -}}
    {{- if not (kindIs "invalid" (index $args .)) -}}
      {{- $value = tpl (include "kube-vip.text" (index $args .)) $ -}}
    {{- else if hasKey $args . -}}
      {{- $value = "true" -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $settings $variable $value -}}
{{- end -}}
{{- set $settings "hasUnknown" (or $hasUnknown (ne $settings.config_file "")) | toJson -}}
{{- end -}}

{{/* What the program does that needs rights, by the rules of "kube-vip manifest". tests/apiserver/charts/rights.rs compares the two. */}}
{{- define "kube-vip.features" -}}
{{- $settings := include "kube-vip.settings" . | fromJson -}}
{{- $on := dict -}}
{{- range $name, $value := $settings }}{{ $_ := set $on $name (include "kube-vip.isTrue" $value) }}{{ end -}}

{{- $services := or $on.svc_enable $settings.hasUnknown -}}
{{- $controlPlane := $on.cp_enable -}}
{{- if not $settings.cp_enable }}{{ $controlPlane = and $settings.address (not $on.svc_enable) }}{{ end -}}

{{- /* singleNode runs without the cluster, so it has no API servers to balance. Its variable counts only beside a load balancer. */ -}}
{{- $isFlag := pick (.Values.extraArgs | default dict) "singleNode" "s" -}}
{{- $singleNode := and $on.vip_singlenode (or $isFlag $settings.lb_backends) (not $on.vip_leaderelection) -}}

{{- /* A Lease is in the namespace before its name, or else in that of the pod. cp_namespace has no effect in a pod. */ -}}
{{- $leases := list -}}
{{- if $services }}{{ $leases = append $leases $settings.svc_leasename }}{{ end -}}
{{- if or $controlPlane $settings.hasUnknown }}{{ $leases = append $leases $settings.vip_leasename }}{{ end -}}
{{- $leaseNamespaces := list -}}
{{- range $leases -}}
  {{- $namespace := include "kube-vip.namespace" $ -}}
  {{- if contains "/" . }}{{ $namespace = splitList "/" . | first }}{{ end -}}
  {{- $leaseNamespaces = append $leaseNamespaces $namespace -}}
{{- end -}}

{{- $peersFromNode := and $on.bgp_enable $settings.annotation -}}
{{- $providerIDFromNode := and $settings.vip_cloud_api_file (not $settings.vip_provider_id) -}}
{{- $loadBalancer := or $settings.lb_backends (and $controlPlane $on.lb_enable (not $singleNode)) -}}
{{- $port := atoi $settings.lb_port | default 6443 -}}

{{- /*
Defaults of the original chart that do nothing here are left out, because the program warns of settings without effect. Beside settings
that the chart cannot read they stay: they may override those.
*/ -}}
{{- $env := .Values.env | default dict -}}
{{- $defaults := dict -}}
{{- if not $on.vip_singlenode }}{{ $defaults = dict "vip_leaderelection" "false" }}{{ end -}}
{{- if not (or $controlPlane $loadBalancer) }}{{ $defaults = merge $defaults (dict "lb_enable" "true" "lb_port" "6443") }}{{ end -}}
{{- $unused := list -}}
{{- range $name, $default := $defaults -}}
  {{- if and (not $settings.hasUnknown) (eq (include "kube-vip.text" (index $env $name)) $default) }}{{ $unused = append $unused $name }}{{ end -}}
{{- end -}}

{{- /*
By default the pools are in the ConfigMap of the chart kube-vip-cloud-provider. A release that may isolate tenants keeps the default of
the program: it may already read that ConfigMap, and an upgrade to another one could take the addresses from its Services.
*/ -}}
{{- $namesPools := or $settings.KUBEVIP_NAMESPACE $settings.KUBEVIP_CONFIG_MAP -}}
{{- $pools := dict -}}
{{- if and $services (not (or $namesPools $on.tenant_isolation $settings.hasUnknown)) -}}
  {{- $pools = dict "KUBEVIP_NAMESPACE" (include "kube-vip.namespace" .) "KUBEVIP_CONFIG_MAP" "kube-vip-cloud-provider" -}}
{{- end -}}

{{- dict
  "services" $services
  "unusedVariables" $unused
  "mayIsolate" (and $services (or $on.tenant_isolation $settings.hasUnknown))
  "leaseNamespaces" (uniq $leaseNamespaces)
  "readsNodes" (or $services $peersFromNode $providerIDFromNode $on.enable_node_labeling)
  "labelsNode" $on.enable_node_labeling
  "poolsVariables" $pools
  "poolsNamespace" ($settings.KUBEVIP_NAMESPACE | default $pools.KUBEVIP_NAMESPACE | default "kube-system")
  "poolsConfigMap" ($settings.KUBEVIP_CONFIG_MAP | default $pools.KUBEVIP_CONFIG_MAP | default "kubevip")
  "loadBalancer" $loadBalancer
  "bindsLowPort" (or (and $on.bgp_enable $on.bgp_listen) (and $loadBalancer (lt $port 1024)))
  | toJson
-}}
{{- end -}}

{{/* The securityContext of the container: that of the values, restricted further, with the capability for a port below 1024 where it is needed. */}}
{{- define "kube-vip.securityContext" -}}
{{- $context := include "kube-vip.override" (list (include "kube-vip.restrictions" . | fromYaml) .Values.securityContext) | fromYaml -}}
{{- $capabilities := $context.capabilities | default dict -}}
{{- if (include "kube-vip.features" . | fromJson).bindsLowPort -}}
  {{- $_ := set $capabilities "add" (append ($capabilities.add | default list) "NET_BIND_SERVICE" | uniq) -}}
{{- end -}}
{{- $_ := set $context "capabilities" $capabilities -}}
{{- toYaml $context -}}
{{- end -}}
