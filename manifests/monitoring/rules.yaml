# Alerts for Prometheus (rule_files). What each means and what to do: docs/guides/monitoring.md
groups:
- name: kube-vip
  rules:
  - alert: KubeVipAddressWithoutOwner
    expr: >-
      max by (address, service_namespace, service_name) (kube_vip_address_unowned_info)
      unless on (address) kube_vip_address_takeover_time_seconds
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: >-
        No node owns {{ $labels.address }} of {{ if $labels.service_name
        }}Service {{ $labels.service_namespace }}/{{ $labels.service_name }}{{ else }}the control plane{{ end }}
      description: >-
        Clients cannot reach the address. Either another host answers for it, or the nodes do not hear each other. An
        AddressConflict Event on the Service names such a host;
        "kubectl -n kube-system exec ds/kube-vip-ds -- /kube-vip status" shows what the nodes hear.
  - alert: KubeVipAddressFlapping
    expr: >-
      sum by (address, service_namespace, service_name) (changes(kube_vip_address_takeover_time_seconds[15m]) + 1) - 1 >= 5
    labels:
      severity: warning
    annotations:
      summary: >-
        {{ $labels.address }} of {{ if $labels.service_name
        }}Service {{ $labels.service_namespace }}/{{ $labels.service_name }}{{ else }}the control plane{{ end
        }} was taken over {{ $value }} times in 15 minutes
      description: >-
        Each move ends the open connections. The Events of the Service name the reason of each move. Mostly nodes lose hellos
        (kube_vip_hellos_missed_total grows) or lack processor time (kube_vip_segment_late_wakeups_total grows).
  - alert: KubeVipFenceMissing
    expr: (kube_vip_fence_installed == 0) * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: Node {{ $labels.node }} has no fence on {{ $labels.interface }}
      description: >-
        If kube-vip hangs on this node, its kernel answers for the addresses until they expire, beside their new owner. The log of
        the pod says why the fence cannot be installed: it needs nf_tables and CAP_NET_ADMIN.
  - alert: KubeVipBgpSessionDown
    expr: >-
      (kube_vip_manager_bgp_session_info{state="SESSION_STATE_ESTABLISHED"} == 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: Node {{ $labels.node }} has no BGP session with {{ $labels.peer }}
      description: >-
        This router sends no traffic for Services to the node. "kube-vip bgp" in the pod of the node shows the last error.
  - alert: KubeVipPoolNearlyFull
    expr: max by (pool, family) (kube_vip_cloud_provider_pool_free < 0.1 * kube_vip_cloud_provider_pool_size)
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: Pool {{ $labels.pool }} has {{ $value }} free {{ $labels.family }} addresses left
      description: >-
        New Services of this pool will soon stay pending. Add addresses to its key in the ConfigMap kube-system/kubevip;
        "kube-vip-cloud-provider pools" shows who holds what.
  - alert: KubeVipServicesWaiting
    expr: sum by (reason) (kube_vip_cloud_provider_waiting) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "Services that are refused an address ({{ $labels.reason }}): {{ $value }}"
      description: >-
        A Warning Event on each of them says why. "kube-vip-cloud-provider pools" lists them.
