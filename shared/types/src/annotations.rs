//! Annotations, labels and finalizers that the programs read or write, spelled as in kube-vip.

/// Addresses of a Service, comma-separated. Takes precedence over `spec.loadBalancerIP` and the status.
pub const LOADBALANCER_IPS: &str = "kube-vip.io/loadbalancerIPs";
/// The named pool that the addresses of the Service have to come from.
pub const POOL: &str = "kube-vip.io/pool";
/// Services with the same value get one address if their ports differ.
pub const SHARING_KEY: &str = "kube-vip.io/sharing-key";
/// The pool that the addresses of the Service are from, written by the cloud provider.
pub const ALLOCATED_FROM: &str = "kube-vip.io/allocated-from-pool";
/// The request that the addresses were chosen for, written by the cloud provider so that it recognises an edit.
pub const ALLOCATED_FOR: &str = "kube-vip.io/allocated-for";
/// The addresses that the cloud provider has last accepted and how they were chosen, written by it so
/// that it recognises an edit.
pub const ALLOCATION: &str = "kube-vip.io/allocation";
/// Requested addresses whose named pool does not admit the Service, written by the cloud provider. Nodes do not announce them.
pub const REFUSED_ADDRESSES: &str = "kube-vip.io/refused-addresses";
/// Addresses whose pool has announcement fields, written by the cloud provider. A node that does not know that pool
/// does not announce them.
pub const ANNOUNCED_BY_POOL: &str = "kube-vip.io/announced-by-pool";
/// Interface on which the addresses of the Service are announced.
pub const SERVICE_INTERFACE: &str = "kube-vip.io/serviceInterface";
/// `true`: the announcer ignores the Service.
pub const IGNORE: &str = "kube-vip.io/ignore";
/// VIP group of the Service: all Services that name the same Lease are announced by the same node. `name` in
/// the namespace of the Service, or `namespace/name`.
pub const LEASE_NAME: &str = "kube-vip.io/leaseName";
/// `true`: the Service has a VIP group of its own, whatever the settings for all Services.
pub const FORCE_PER_SERVICE_ELECTION: &str = "kube-vip.io/forcePerServiceElection";
/// `true` (any case): with externalTrafficPolicy Cluster the Service is announced even without endpoints.
pub const WITHOUT_ENDPOINTS: &str = "kube-vip.io/allow-reconcile-without-endpoints";
/// `true`: outgoing connections of its pods have its address.
pub const EGRESS: &str = "kube-vip.io/egress";
/// `true`: those that cannot have it are dropped.
pub const EGRESS_STRICT: &str = "kube-vip.io/egress-strict";
/// `true`: egress is for IPv6 alone.
pub const EGRESS_IPV6: &str = "kube-vip.io/egress-ipv6";
/// Egress is only for these destination networks.
pub const EGRESS_ALLOWED_NETWORKS: &str = "kube-vip.io/egress-allowed-networks";
/// Egress is not for these destination networks.
pub const EGRESS_DENIED_NETWORKS: &str = "kube-vip.io/egress-denied-networks";
/// Egress is only for these destination ports: `tcp:443,udp:53`.
pub const EGRESS_DESTINATION_PORTS: &str = "kube-vip.io/egress-destination-ports";
/// [`FLUSH_CONNTRACK`] ends only those earlier connections of a pod that are from these ports.
pub const EGRESS_SOURCE_PORTS: &str = "kube-vip.io/egress-source-ports";
/// Anything but `false`: egress is also for traffic inside the cluster, whatever the name says.
pub const EGRESS_NO_INTERNAL_TRAFFIC: &str = "kube-vip.io/egress-no-internal-traffic";
/// Any value: egress is not for the API servers.
pub const EGRESS_DETECT_API_SERVER: &str = "kube-vip.io/egress-detect-api-server";
/// Which node has which source ports, written by the announcer.
pub const EGRESS_PORTS: &str = "kube-vip.io/egress-ports";
/// IPv4 address of a pod with egress on the announcing node, written by that.
pub const ACTIVE_ENDPOINT: &str = "kube-vip.io/active-endpoint";
/// The same for IPv6.
pub const ACTIVE_ENDPOINT_IPV6: &str = "kube-vip.io/active-endpoint-ipv6";
/// VLAN on which the Service is announced, as `INTERFACE.ID`.
pub const SERVICE_VLAN: &str = "kube-vip.io/serviceVLAN";
/// `true`: ask the router to forward its ports, by PCP, NAT-PMP or UPnP.
pub const FORWARD_UPNP: &str = "kube-vip.io/forwardUPNP";
/// Lease of its port mappings, as a Go duration; `0`: permanent.
pub const UPNP_LEASE_DURATION: &str = "kube-vip.io/upnp-lease-duration";
/// `true`: the router may forward another external port if that of the Service is taken.
pub const UPNP_ALLOW_OTHER_PORT: &str = "kube-vip.io/upnp-allow-other-port";
/// Port mappings that the router has granted, written by the announcer for the next owner.
pub const PORT_MAPPINGS: &str = "kube-vip.io/port-mappings";
/// `true` or `false`: whether it has direct server return, whatever `svc_dsr` says.
pub const DSR: &str = "kube-vip.io/dsr";
/// `false`: the pods of a lost node get connections until Kubernetes notices the loss.
pub const AVOID_LOST_NODES: &str = "kube-vip.io/avoid-lost-nodes";
/// `true`: delete the conntrack entries of the address when a node takes it over.
pub const FLUSH_CONNTRACK: &str = "kube-vip.io/flush-conntrack";
/// `true`: do not filter traffic to ports that the Service does not have.
pub const IGNORE_SERVICE_SECURITY: &str = "kube-vip.io/ignore-service-security";
/// The source ranges of a Service whose `spec.loadBalancerSourceRanges` is empty, separated by commas.
pub const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";
/// Hardware address of the DHCP lease of the Service; written where the user has set none.
pub const HWADDR: &str = "kube-vip.io/hwaddr";
/// Addresses to ask a DHCP server for; the last leased ones are written where the user has set none.
pub const REQUESTED_IP: &str = "kube-vip.io/requestedIP";
/// Host name that the DHCP server is to publish, and the client identifier of a new lease.
pub const HOSTNAME: &str = "kube-vip.io/loadbalancerHostname";
/// Name of the macvlan interface of the DHCP lease. Services with the same one share the lease.
pub const MACVLAN_NAME: &str = "kube-vip.io/macvlanName";
/// `true`: ask the DHCP server to answer by broadcast.
pub const DHCP_BROADCAST: &str = "kube-vip.io/dhcp-broadcast";
/// `rp_filter` of the macvlan interface: 0, 1 or 2.
pub const RP_FILTER: &str = "kube-vip.io/rp_filter";
/// `true`: the DNS name in [`LOADBALANCER_IPS`] gets its addresses by DHCP.
pub const DDNS: &str = "kube-vip.io/ddns";
/// `true`: the DHCP lease uses the hardware address of the node.
pub const DHCP_NODE_MAC: &str = "kube-vip.io/dhcp-node-mac";
/// The DHCP lease of the Service, written by the announcer.
pub const DHCP_LEASE: &str = "kube-vip.io/dhcp-lease";
/// BGP communities of any kind, comma-separated: `65000:100,no-export`.
pub const BGP_COMMUNITIES: &str = "bgp.kube-vip.io/communities";
/// BGP `LOCAL_PREF`, for peers in our own AS.
pub const BGP_LOCAL_PREF: &str = "bgp.kube-vip.io/local-pref";
/// BGP `MULTI_EXIT_DISC`.
pub const BGP_MED: &str = "bgp.kube-vip.io/med";
/// Number of times our AS is prepended to the AS path.
pub const BGP_PREPEND: &str = "bgp.kube-vip.io/prepend";
/// BGP next hop instead of the announcing nodes: one address, or one per family separated by a comma.
pub const BGP_NEXT_HOP: &str = "bgp.kube-vip.io/next-hop";
/// Metro of Equinix Metal in which the address of the Service is reserved.
pub const METAL_METRO: &str = "metal.equinix.com/eip-metro";
/// Facility of Equinix Metal in which the address of the Service is reserved, unless [`METAL_METRO`] is set.
pub const METAL_FACILITY: &str = "metal.equinix.com/eip-facility";
/// MetalLB's names for [`LOADBALANCER_IPS`], in order of precedence.
pub const METALLB_LOADBALANCER_IPS: [&str; 2] =
    ["metallb.io/loadBalancerIPs", "metallb.universe.tf/loadBalancerIPs"];
/// MetalLB's names for [`POOL`], in order of precedence.
pub const METALLB_ADDRESS_POOL: [&str; 2] = ["metallb.io/address-pool", METALLB_POOL];
/// MetalLB's names for [`SHARING_KEY`], in order of precedence.
pub const METALLB_ALLOW_SHARED_IP: [&str; 2] =
    ["metallb.io/allow-shared-ip", "metallb.universe.tf/allow-shared-ip"];
/// The older of [`METALLB_ADDRESS_POOL`], which controllers of clouds set to [`METALLB_DISABLED_POOL`].
pub const METALLB_POOL: &str = "metallb.universe.tf/address-pool";
/// Marks the Service that the controller of a cloud makes for its control-plane address. Both programs leave it alone.
pub const METALLB_DISABLED_POOL: &str = "disabled-metallb-do-not-use-any-address-pool";
/// Node that announces the Service.
pub const VIP_HOST: &str = "kube-vip.io/vipHost";
/// The problem in the condition [`crate::ready::READY`], written with it: `kubectl describe` prints no conditions of Services.
pub const PROBLEM: &str = "kube-vip.io/problem";
/// On the Lease of the control plane: its addresses, comma-separated, written by the holder.
pub const CONTROL_PLANE_ADDRESS: &str = "kube-vip.io/address";
/// On the Lease of the control plane: the ports that it and kube-vip use on that address, such as `6443/TCP,2113/TCP`.
pub const CONTROL_PLANE_PORTS: &str = "kube-vip.io/ports";
/// On the Lease of a VIP group: the epoch in which its holder owns the group. Never decreases.
pub const EPOCH: &str = "kube-vip.io/epoch";
/// On the Lease for Services: the UID by which the cluster is told apart from others on the same segment. It is that of
/// the Service `default/kubernetes` when it was noted, and stays when that Service is replaced.
pub const CLUSTER: &str = "kube-vip.io/cluster";
/// On the Lease for Services: the UID of the Lease on which [`CLUSTER`] was noted. A copy of the Lease has another one.
pub const LEASE_UID: &str = "kube-vip.io/lease-uid";
/// On the Lease of a node: the VIP groups it owns that have no Lease of their own, with their epochs, such as
/// `vip:198.51.100.8=3 vip:2001:db8::8=1`.
pub const OWNED: &str = "kube-vip.io/owned";
/// On the subnet Lease of a node: its subnets as JSON. Such Leases also have a label of this name.
pub const SUBNETS: &str = "kube-vip.io/subnets";
/// On a Lease: the last `renewTime` written by a process that sends hellos. If `renewTime` differs, a legacy
/// kube-vip has written the Lease since.
pub const RENEWED: &str = "kube-vip.io/renewed";
/// On a Service: the resourceVersion at which a new leader of the cloud provider wrote this annotation. The
/// write changes the version, so that the API server rejects decisions of the previous leader.
pub const FENCE: &str = "kube-vip.io/fence";
/// The field manager of both programs. The API server takes it from the user agent.
pub const FIELD_MANAGER: &str = "kube-vip";
/// Label on Services managed by the cloud provider.
pub const IMPLEMENTATION_LABEL: &str = "implementation";
/// Value of [`IMPLEMENTATION_LABEL`].
pub const IMPLEMENTATION: &str = "kube-vip";
/// Finalizer that keeps a Service and its addresses until the cloud provider has handled the deletion.
pub const CLEANUP_FINALIZER: &str = "service.kubernetes.io/load-balancer-cleanup";
/// Label on Nodes that must not have load balancer addresses; its value is ignored.
pub const EXCLUDE_NODE_LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// Label on the Node that owns the control-plane address; its value is the address.
pub const HAS_IP_LABEL: &str = "kube-vip.io/has-ip";
/// Prefix of the labels on a Node that list the Services it announces.
pub const SERVICE_PROVIDED_LABEL: &str = "service-provided.kube-vip.io";
/// Labels of the Services that Cilium makes for a Gateway and for its Ingress controller.
pub const CILIUM_PROXY_LABELS: [&str; 2] =
    ["io.cilium.gateway/owning-gateway", "cilium.io/ingress"];
