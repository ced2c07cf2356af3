# Alerts for Prometheus (rule_files). What each means and what to do: docs/guides/monitoring.md
groups:
- name: kube-vip
  rules:
  - alert: KubeVipAnnouncersAbsent
    expr: absent(kube_vip_build_info)
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: No announcer of kube-vip answers Prometheus
      description: >-
        Either no address is announced, or Prometheus cannot reach the nodes and no other alert about them can fire. Look at the pods
        of kube-vip, and at the targets of Prometheus.
  # One that was there within the last hour, or a target that is down. An announcer has the address of its node, so a new pod is the
  # same instance.
  - alert: KubeVipAnnouncerDown
    expr: >-
      group by (instance) (
        last_over_time(kube_vip_build_info[1h])
        or up{pod=~".*kube-vip.*", pod!~".*cloud-provider.*"} == 0
        or up{job="kube-vip", pod=""} == 0
      )
      unless on (instance) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: The announcer at {{ $labels.instance }} does not answer Prometheus
      description: >-
        Its node may be unable to take over addresses. Look at the node, and at its pod or service. If the node was removed on
        purpose, the alert ends after an hour.
  # Silent where no cloud provider is installed.
  - alert: KubeVipCloudProviderWithoutLeader
    expr: >-
      (group(last_over_time(kube_vip_cloud_provider_leader[1d])) or group(up{pod=~".*kube-vip-cloud-provider.*"}))
      unless group(kube_vip_cloud_provider_leader == 1)
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: No cloud provider of kube-vip is the leader
      description: >-
        New Services get no address, and deleted ones wait for their finalizer. Look at the pods of kube-vip-cloud-provider; their log
        says why they cannot take the Lease.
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
        Clients cannot reach the address. Its pool may be gone or allow no node, another host may answer for it, or the nodes do
        not hear each other. The Events of the Service name all but the last cause;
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
  - alert: KubeVipPacketLoss
    expr: (kube_vip_packet_loss == 1) * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: Many frames from {{ $labels.from_node }} to {{ $labels.node }} are lost
      description: >-
        No address moves for that. Look for a bad cable or a full link between them. If clients reach a node through it, move its
        Services with "kubectl cordon". A node that all these alerts name is likely the one.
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
  - alert: KubeVipBfdSessionDown
    expr: >-
      (kube_vip_bfd_session_up == 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: BFD of node {{ $labels.node }} with {{ $labels.peer }} is down
      description: >-
        The router notices a loss of this node only at the end of the BGP hold time. "kube-vip doctor" in the pod of the node says
        what to check.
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
  - alert: KubeVipTenantsNotIsolated
    expr: max(kube_vip_tenant_pools_missing) == 1
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: Tenants can take any address, because kube-vip does not find the ConfigMap with the pools
      description: >-
        Create the ConfigMap, or give kube-vip the KUBEVIP_NAMESPACE and KUBEVIP_CONFIG_MAP of the cloud provider.
        "kubectl vip status" names the one that it looks for.
  - alert: KubeVipConfigKeyInvalid
    expr: max by (key) (kube_vip_invalid_config_keys or kube_vip_cloud_provider_invalid_config_keys) == 1
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: The key {{ $labels.key }} of the ConfigMap with the pools is invalid
      description: >-
        An invalid pool gives no new addresses. Running nodes keep the last valid form of a pool or peer, and a node that starts
        lacks it. "kube-vip-cloud-provider check" names the error.
  - alert: KubeVipServicesWaiting
    expr: sum by (reason) (kube_vip_cloud_provider_waiting) > 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "Services that are refused an address ({{ $labels.reason }}): {{ $value }}"
      description: >-
        A Warning Event on each of them says why. "kube-vip-cloud-provider pools" lists them.
  - alert: KubeVipAddressNotAnnounced
    expr: >-
      (kube_vip_owned_addresses - kube_vip_announced_addresses > 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: Node {{ $labels.node }} owns addresses that are not on its interfaces
      description: >-
        Clients cannot reach them. The log of kube-vip on the node has the error of the kernel.
  - alert: KubeVipBgpPrefixesNotAdvertised
    expr: >-
      (kube_vip_bgp_prefixes_unadvertisable > 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 10m
    labels:
      severity: info
    annotations:
      summary: Node {{ $labels.node }} cannot advertise all prefixes to {{ $labels.peer }}
      description: >-
        Mostly the session lacks their address family, or a next hop of it; the log says which. This is harmless if another session
        carries that family.
  - alert: KubeVipCloudFailing
    expr: >-
      (kube_vip_cloud_failing == 1)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: The cloud API or the notify command fails on node {{ $labels.node }}
      description: >-
        The node cannot move or check addresses, so a failover to it may not reach clients. Its log has the error.
  - alert: KubeVipCloudAddressUnassigned
    expr: >-
      (kube_vip_cloud_addresses_unassigned > 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: Node {{ $labels.node }} owns addresses that the cloud has not assigned to it
      description: >-
        Their traffic goes to another server, or the notify command has not succeeded. The log of kube-vip on the node says why.
  - alert: KubeVipConfigFileFaulty
    expr: >-
      (kube_vip_config_file_faulty == 1)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: The configuration file of {{ $labels.node }} has faults
      description: >-
        The former configuration is in use, and kube-vip would not start again. Its log and --dry-run name the faults.
  - alert: KubeVipBalancerNotAccepting
    expr: >-
      (kube_vip_balancer_accepting == 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: Load balancer {{ $labels.listener }} on {{ $labels.node }} takes no connections
      description: >-
        It has no healthy backend, or cannot listen on its port. "kube-vip status" on the node shows which.
  - alert: KubeVipBalancerBackendDown
    expr: >-
      (kube_vip_balancer_backend_up == 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: Backend {{ $labels.backend }} of {{ $labels.listener }} is down for {{ $labels.node }}
      description: >-
        It fails its health check, and gets no new connections. The log of kube-vip on the node has the cause.
  # Kubernetes notices a loss within a minute, and the avoidance ends then.
  - alert: KubeVipNodeAvoided
    expr: max by (lost_node) (kube_vip_node_avoided_since_seconds) > 0
    for: 3m
    labels:
      severity: warning
    annotations:
      summary: The pods on {{ $labels.lost_node }} have got no new connections for minutes
      description: >-
        Other nodes do not reach them, while Kubernetes calls them ready. Check the network and the firewall of that node, and the
        API server.
  # Without raft peers both gauges are 0.
  - alert: KubeVipRaftWithoutLeader
    expr: >-
      (kube_vip_raft_has_leader == 0 and kube_vip_raft_term > 0)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: Peer {{ $labels.node }} has no raft leader
      description: >-
        It reaches no majority of the peers. Look for peers that are down, a closed port, or keys that differ; "kube-vip status" shows
        each peer.
  - alert: KubeVipEgressPortsNearlyExhausted
    expr: >-
      (kube_vip_egress_port_usage_ratio >= 0.9)
      * on (job, instance) group_left (node) kube_vip_build_info
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: Node {{ $labels.node }} runs out of egress ports of {{ $labels.address }}
      description: >-
        When all are in use, new connections to the busiest server fail. Let the pods reuse their connections, or spread them over
        more nodes.
  # They are counted once an hour.
  - alert: KubeVipReservationsUnused
    expr: max(kube_vip_cloud_provider_reservations_unused) > 0
    for: 2h
    labels:
      severity: info
    annotations:
      summary: "Reservations at Equinix Metal that belong to no Service: {{ $value }}"
      description: >-
        They cost money. The log of the cloud provider names them; KUBEVIP_FREE_UNUSED_RESERVATIONS gives them back.
