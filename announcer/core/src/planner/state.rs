//! Current state of the cluster and of this host, kept up to date by events. An event replaces what was known of its
//! subject.

use crate::cloud::{self, Assignments};
use crate::dhcp::plan::LeaseStatuses;
use crate::dhcp::services::DhcpServices;
use crate::dns::ResolvedNames;
use crate::dns::service_names::{ServiceNames, UnresolvedName};
use crate::health::api_server::ApiServerHealth;
use crate::model::bgp_peer::NodePeers;
use crate::model::config::{Config, ControlPlaneConfig, DnsMode};
use crate::model::hello::{Epoch, GroupId};
use crate::model::host_network::HostNetwork;
use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use crate::model::tenants::TenantRules;
use crate::model::vip_groups::{OwnedGroup, Ownership, VipGroups};
use crate::planner::reserved_addresses::{ClusterAddresses, NodeAddresses};
use crate::planner::unannounced::ProbeResults;
use crate::port_mapping::plan;
use crate::port_mapping::record::Outcomes;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{AddressRequest, AddressSource, Family, InvalidVipError, MacAddress, Vip};
use types::kubernetes::{
    EndpointSlice, Node, NodeHealth, NodeName, ObjectKey, Role, Service, ServiceKey, TrafficPolicy,
};

/// State that the planner works on.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    cluster_uid: Option<String>,
    // A B-tree node stores eleven values inline, so large values are boxed.
    services: BTreeMap<ServiceKey, Box<Service>>,
    written_hosts: BTreeMap<ServiceKey, Epoch>,
    service_names: ServiceNames,
    dhcp: DhcpServices,
    endpoint_slices: EndpointSliceIndex,
    host_network: HostNetwork,
    nodes: KnownNodes,
    cluster_addresses: ClusterAddresses,
    /// Other controllers write the status of Services (`disable_service_updates`).
    follows_status: bool,
    tenant_rules: TenantRules,
    /// Owned addresses that another host keeps answering for.
    conflicts: BTreeSet<Vip>,
    probe_results: ProbeResults,
    ownership: BTreeMap<InterfaceName, Ownership>,
    announced_vips: BTreeSet<(InterfaceName, Vip)>,
    port_mappings: Outcomes,
    cloud_assignments: Assignments,
    host_health: HostHealth,
    control_plane_vips: Option<BTreeSet<Vip>>,
    /// The same before the DHCP lease of the control plane is taken into account.
    resolved_control_plane_vips: Option<BTreeSet<Vip>>,
    node_peers: Option<NodePeers>,
    peers_error: Option<String>,
    shutting_down: bool,
    endpoints_forbidden: bool,
    pending_lists: PendingLists,
}

/// Health of other components on this host.
#[derive(Debug, Clone, Copy, Default)]
struct HostHealth {
    api_server_health: ApiServerHealth,
    health_check: Option<bool>,
    kube_proxy_failed: bool,
    is_cloud_api_failing: bool,
}

/// Nodes of the cluster.
#[derive(Debug, Clone, Default)]
struct KnownNodes {
    by_name: BTreeMap<NodeName, Node>,
    synced: bool,
    /// Other nodes whose hellos arrive.
    heard: BTreeSet<NodeName>,
}

/// Initial lists that are not complete yet.
#[derive(Debug, Clone)]
struct PendingLists(BTreeSet<InitialList>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum InitialList {
    Services,
    EndpointSlices,
    KnownNodes,
    Interfaces,
    Pools,
}

impl InitialList {
    const fn name(self) -> &'static str {
        match self {
            Self::Services => "Services",
            Self::EndpointSlices => "EndpointSlices",
            Self::KnownNodes => "Nodes",
            Self::Interfaces => "network interfaces",
            Self::Pools => "address pools",
        }
    }
}

impl Default for PendingLists {
    fn default() -> Self {
        Self(BTreeSet::from([
            InitialList::Services,
            InitialList::EndpointSlices,
            InitialList::KnownNodes,
            InitialList::Interfaces,
        ]))
    }
}

impl ClusterState {
    /// Creates an empty state. With `watch_cluster`, it is ready only after the initial lists of the cluster. `dns_mode`
    /// says which addresses of a DNS name Services get.
    #[must_use]
    pub fn new(watch_cluster: bool, dns_mode: DnsMode) -> Self {
        let lists = if watch_cluster {
            PendingLists::default()
        } else {
            PendingLists([InitialList::Interfaces].into())
        };
        let service_names = ServiceNames::new(dns_mode);
        Self { pending_lists: lists, service_names, ..Self::default() }
    }

    /// Creates an empty state for a process with `config`.
    #[must_use]
    pub fn for_config(config: &Config) -> Self {
        let mut state = Self::new(config.services, config.dns_mode);
        (state.dhcp, state.follows_status) = (DhcpServices::new(config), !config.update_status);
        if let Some(key) = config.tenant_pools.clone().filter(|_| config.services) {
            state.pending_lists.0.insert(InitialList::Pools);
            state.set_tenant_rules(TenantRules::Unreadable(key));
        }
        state
    }

    /// Returns `false` if `event` makes no difference to the plan: it repeats what is known, or it is about endpoints on
    /// which no announced address depends. In a large cluster, that is nearly every event.
    #[must_use]
    pub fn may_change_plan(&self, event: &Event) -> bool {
        match event {
            Event::ClusterIdentified(uid) => self.cluster_uid() != Some(uid),
            Event::ServiceUpdated(service) => self.service(&service.key) != Some(service),
            Event::ServiceDeleted(key) => self.service(key).is_some(),
            // The watch delivers the written Service, which leads to a plan.
            Event::VipHostWritten(..) => false,
            Event::EndpointSliceUpdated(slice) => {
                let previous = self.endpoint_slices.service_of.get(&slice.key);
                previous.is_some_and(|previous| {
                    *previous != slice.service && self.changes_endpoints(previous, &slice.key, None)
                }) || self.changes_endpoints(&slice.service, &slice.key, Some(slice))
            }
            Event::EndpointSliceDeleted(key) => {
                let service = self.endpoint_slices.service_of.get(key);
                service.is_some_and(|service| self.changes_endpoints(service, key, None))
            }
            Event::NodeUpdated(node) => self.node(&node.name) != Some(node),
            Event::NodeDeleted(name) => self.node(name).is_some(),
            Event::HeardNodesChanged(nodes) => self.nodes.heard != *nodes,
            Event::NodeAddressesChanged(new) => self.cluster_addresses.nodes() != Some(new),
            Event::ApiServerAddressesChanged(_)
            | Event::ControlPlaneLeaseRead(_)
            | Event::ClusterIpsChanged(..) => !self.cluster_addresses.changed_by(event).is_empty(),
            Event::ServiceNamesResolved(resolved) => self.service_names.resolved() != resolved,
            Event::OwnershipChanged(ownership) => self.ownership != *ownership,
            Event::AnnouncedVipsChanged(vips) => self.announced_vips != *vips,
            Event::PortMappingsChanged(outcomes) => self.port_mappings != *outcomes,
            Event::AddressesProbed(results) => self.probe_results != *results,
            Event::CloudStateChanged { assignments, is_api_failing } => {
                self.cloud_assignments != *assignments
                    || self.is_cloud_api_failing() != *is_api_failing
            }
            _ => true,
        }
    }

    /// Returns `true` if `event` is about a known Service of which only the status has changed, or an annotation that is not
    /// read here.
    pub(crate) fn shows_only_reports(&self, event: &Event) -> bool {
        let Event::ServiceUpdated(service) = event else { return false };
        self.service(&service.key).is_some_and(|known| {
            let (version, ingress) = (service.version.clone(), service.ingress.clone());
            Service { version, ingress, ..known.clone() } == *service
        })
    }

    /// Returns `true` if other nodes can announce `service` once `slice` has replaced the slice `key`.
    fn changes_endpoints(
        &self,
        service: &ServiceKey,
        key: &ObjectKey,
        slice: Option<&EndpointSlice>,
    ) -> bool {
        let Some(service) = self.service(service) else { return false };
        let before = || self.endpoint_slices(&service.key);
        let after = || before().filter(|known| known.key != *key).chain(slice);
        match service.traffic_policy {
            TrafficPolicy::Cluster => has_endpoint(before()) != has_endpoint(after()),
            TrafficPolicy::Local => nodes_with_endpoints(before()) != nodes_with_endpoints(after()),
        }
    }

    /// Applies an event.
    pub fn apply(&mut self, event: Event) {
        match event {
            Event::ClusterIdentified(uid) => self.cluster_uid = Some(uid),
            Event::ServiceUpdated(service) => {
                self.service_names.update_service(&service);
                self.dhcp.update_service(&service.key, Some(&service));
                self.services.insert(service.key.clone(), Box::new(service));
            }
            Event::ServiceDeleted(key) => {
                self.services.remove(&key);
                self.written_hosts.remove(&key);
                self.service_names.remove_service(&key);
                self.dhcp.update_service(&key, None);
            }
            Event::VipHostWritten(key, epoch) => {
                if self.services.contains_key(&key) {
                    self.written_hosts.insert(key, epoch);
                }
            }
            Event::ServicesSynced => drop(self.pending_lists.0.remove(&InitialList::Services)),
            Event::ServiceNamesResolved(resolved) => self.service_names.set_resolved(resolved),
            Event::EndpointSliceUpdated(slice) => self.endpoint_slices.insert(slice),
            Event::EndpointSliceDeleted(key) => self.endpoint_slices.remove(&key),
            Event::EndpointSlicesSynced => {
                self.endpoints_forbidden = false;
                self.pending_lists.0.remove(&InitialList::EndpointSlices);
            }
            // Keep what is known: an API server that starts also rejects requests for a moment.
            Event::EndpointSlicesForbidden => {
                self.endpoints_forbidden |=
                    self.pending_lists.0.remove(&InitialList::EndpointSlices);
            }
            Event::NodeUpdated(node) => drop(self.nodes.by_name.insert(node.name.clone(), node)),
            Event::NodeDeleted(name) => drop(self.nodes.by_name.remove(&name)),
            Event::NodesSynced => {
                self.nodes.synced = true;
                self.pending_lists.0.remove(&InitialList::KnownNodes);
            }
            Event::NodesForbidden => drop(self.pending_lists.0.remove(&InitialList::KnownNodes)),
            Event::HeardNodesChanged(nodes) => self.nodes.heard = nodes,
            event @ (Event::NodeAddressesChanged(_)
            | Event::ApiServerAddressesChanged(_)
            | Event::ControlPlaneLeaseRead(_)
            | Event::ClusterIpsChanged(..)) => self.cluster_addresses.apply(event),
            Event::TenantPoolsChanged(data) => {
                self.pending_lists.0.remove(&InitialList::Pools);
                self.set_tenant_rules(TenantRules::parse(data.as_ref()));
            }
            Event::TenantPoolsForbidden => drop(self.pending_lists.0.remove(&InitialList::Pools)),
            Event::AddressConflictConfirmed(vip) => drop(self.conflicts.insert(vip)),
            Event::AddressesProbed(results) => self.probe_results = results,
            event @ (Event::InterfaceUpdated(_)
            | Event::InterfaceRemoved(_)
            | Event::AddressUpdated(_)
            | Event::AddressRemoved(_)
            | Event::DefaultInterfaceChanged(_)
            | Event::GatewaysChanged(_)) => self.host_network.apply(event),
            Event::InterfacesSynced => drop(self.pending_lists.0.remove(&InitialList::Interfaces)),
            Event::OwnershipChanged(ownership) => self.ownership = ownership,
            Event::AnnouncedVipsChanged(announced_vips) => self.announced_vips = announced_vips,
            Event::PortMappingsChanged(outcomes) => self.port_mappings = outcomes,
            Event::CloudStateChanged { assignments, is_api_failing } => {
                self.cloud_assignments = assignments;
                self.host_health.is_cloud_api_failing = is_api_failing;
            }
            Event::ApiServerHealthChanged(health) => self.host_health.api_server_health = health,
            Event::ControlPlaneHealthChecked(healthy) => {
                self.host_health.health_check = Some(healthy)
            }
            Event::KubeProxyHealthChanged(healthy) => self.host_health.kube_proxy_failed = !healthy,
            Event::ControlPlaneAddressesResolved(vips) => {
                self.resolved_control_plane_vips = Some(vips);
                self.update_control_plane_vips();
            }
            Event::ControlPlaneConfigured(_) => {
                self.resolved_control_plane_vips = None;
                self.update_control_plane_vips();
            }
            Event::DhcpLeasesChanged(statuses) => {
                self.dhcp.set_statuses(statuses);
                self.update_control_plane_vips();
            }
            Event::NodePeersRead(node_peers) => {
                (self.node_peers, self.peers_error) = (Some(node_peers), None);
            }
            Event::NodePeersUnavailable(error) => self.peers_error = Some(error),
            Event::ShutdownRequested => self.shutting_down = true,
        }
    }

    fn set_tenant_rules(&mut self, rules: TenantRules) {
        self.dhcp.set_tenant_rules(rules.clone(), self.services.values().map(Box::as_ref));
        self.tenant_rules = rules;
    }

    /// Returns what namespaces may have.
    pub(crate) const fn tenant_rules(&self) -> &TenantRules {
        &self.tenant_rules
    }

    /// Returns the addresses of the cluster itself.
    pub(crate) const fn cluster_addresses(&self) -> &ClusterAddresses {
        &self.cluster_addresses
    }

    /// Returns `true` if another host was found to answer for `vip` while this node probed it.
    pub(crate) fn has_conflict(&self, vip: Vip) -> bool {
        self.conflicts.contains(&vip)
    }

    /// Returns whether a host answers for `vip`, which no node announces; `None` if it was not probed.
    pub(crate) fn probe_result(&self, vip: Vip) -> Option<bool> {
        self.probe_results.get(&vip).copied()
    }

    /// Forgets the conflicts of addresses that this node does not probe any more; `groups` are those of the last plan.
    pub(crate) fn forget_ended_conflicts(
        &mut self,
        groups: &BTreeMap<InterfaceName, Arc<VipGroups>>,
    ) {
        let is_probed = |vip: &Vip| {
            self.ownership.iter().any(|(interface, ownership)| {
                let is_wanted = |id| {
                    groups
                        .get(interface)
                        .and_then(|it| it.get(id))
                        .is_some_and(|it| it.vips.contains(vip))
                };
                ownership
                    .groups
                    .iter()
                    .any(|(id, owned)| is_wanted(id) && !owned.vips.contains(vip))
            })
        };
        self.conflicts.retain(is_probed);
    }

    /// Returns `true` if hellos of the other node `name` arrive.
    pub(crate) fn is_heard(&self, name: &NodeName) -> bool {
        self.nodes.heard.contains(name)
    }

    fn update_control_plane_vips(&mut self) {
        self.control_plane_vips = self
            .resolved_control_plane_vips
            .as_ref()
            .map(|it| self.dhcp.control_plane_addresses(it));
    }

    /// Returns the control-plane addresses as the configuration and DNS have them.
    pub(crate) fn resolved_control_plane_addresses(&self) -> impl Iterator<Item = Vip> {
        self.resolved_control_plane_vips.iter().flatten().copied()
    }

    /// Returns the VIPs from DHCP, with the hardware addresses of their leases.
    #[must_use]
    pub fn leased_vips(&self) -> BTreeSet<(Vip, MacAddress)> {
        let control_plane = self.dhcp.control_plane().into_iter();
        let in_dns = control_plane
            .flat_map(|it| self.resolved_control_plane_addresses().map(|vip| (vip, it.mac)));
        self.dhcp.addresses().chain(in_dns).collect()
    }

    /// Returns the state of the owned addresses in the cloud.
    pub(crate) const fn cloud_assignments(&self) -> &Assignments {
        &self.cloud_assignments
    }

    /// Returns whether this node cannot move any address by the API of its cloud.
    pub(crate) const fn is_cloud_api_failing(&self) -> bool {
        self.host_health.is_cloud_api_failing
    }

    /// Returns the DHCP leases.
    pub(crate) const fn dhcp(&self) -> &DhcpServices {
        &self.dhcp
    }

    /// Returns the UID of the cluster, if known.
    #[must_use]
    pub fn cluster_uid(&self) -> Option<&str> {
        self.cluster_uid.as_deref()
    }

    /// Returns all Services of type LoadBalancer, sorted by key.
    pub fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.values().map(Box::as_ref)
    }

    /// Returns a Service of type LoadBalancer.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.get(key).map(Box::as_ref)
    }

    /// Returns the addresses of `service`: those it requests, with leased ones and those of DNS names, else those that another controller
    /// has written into its status. The latter only count where this program does not write the status, and never if they
    /// belong to a Node: k3s announces Services by the addresses of its nodes.
    ///
    /// # Errors
    /// The first invalid element.
    pub fn addresses_of(&self, service: &Service) -> Result<Vec<AddressRequest>, InvalidVipError> {
        let sources = self.dhcp.leased_sources(service)?;
        let requested: Option<Vec<_>> = sources.iter().map(AddressSource::request).collect();
        let follows_status = self.follows_status && self.cluster_addresses.nodes().is_some();
        match requested {
            Some(requested) if !requested.is_empty() || !follows_status => Ok(requested),
            Some(_) => Ok(self.reported_vips(service).map(AddressRequest::Vip).collect()),
            None => {
                let reported: Vec<Vip> = self.reported_vips(service).collect();
                Ok(self.service_names.addresses(service, &sources, &reported))
            }
        }
    }

    /// Returns the addresses in the status of `service`, without those that are known to belong to a Node.
    fn reported_vips(&self, service: &Service) -> impl Iterator<Item = Vip> {
        let nodes = self.cluster_addresses.nodes().filter(|_| self.follows_status);
        let is_node = move |ip| nodes.is_some_and(|all| all.contains_key(&ip));
        let reported = service.ingress.iter().filter(move |it| !is_node(it.ip));
        reported.filter_map(|it| Vip::new(it.ip).ok())
    }

    /// Returns the first DNS name of `service` that gives it no address.
    #[must_use]
    pub fn unresolved_name(&self, service: &Service) -> Option<UnresolvedName> {
        self.service_names.unresolved(service)
    }

    /// Returns `true` if the DNS name of a Service was looked up, successfully or not.
    #[must_use]
    pub fn is_looked_up(&self, dns_name: &str) -> bool {
        self.service_names.resolved().contains_key(dns_name)
    }

    /// Returns the DNS names of a Service of type LoadBalancer.
    #[must_use]
    pub fn dns_names_of(&self, service: &ServiceKey) -> &[String] {
        self.service_names.of_service(service)
    }

    /// Returns the DNS names of all Services that are `in_scope`, the most important first, so that all nodes resolve the same
    /// if there are too many. Namespaces take turns. In each, a new name does not take the place of one that is in use.
    #[must_use]
    pub fn dns_names(&self, in_scope: impl Fn(&Service) -> bool) -> Vec<String> {
        let mut by_namespace: BTreeMap<&str, BTreeSet<(bool, &String)>> = BTreeMap::new();
        for (key, names) in self.service_names.by_service() {
            let Some(service) = self.service(key).filter(|service| in_scope(service)) else {
                continue;
            };
            let of_namespace = by_namespace.entry(&key.namespace).or_default();
            of_namespace.extend(names.iter().map(|name| (service.ingress.is_empty(), name)));
        }
        let turns: BTreeSet<_> =
            by_namespace.values().flat_map(|names| names.iter().enumerate()).collect();
        let mut seen = BTreeSet::new();
        turns
            .into_iter()
            .map(|(_, (_, name))| *name)
            .filter(|name| seen.insert(*name))
            .cloned()
            .collect()
    }

    /// Returns the epoch in which this process last wrote the announcing node to `service`.
    #[must_use]
    pub fn written_host_epoch(&self, service: &ServiceKey) -> Option<Epoch> {
        self.written_hosts.get(service).copied()
    }

    /// Returns the Services that request each address.
    #[must_use]
    pub fn services_by_vip(&self) -> BTreeMap<Vip, BTreeSet<ServiceKey>> {
        let mut by_vip: BTreeMap<Vip, BTreeSet<ServiceKey>> = BTreeMap::new();
        for service in self.services.values() {
            let requests = self.addresses_of(service).unwrap_or_default();
            for vip in requests.iter().filter_map(|request| request.vip()) {
                by_vip.entry(vip).or_default().insert(service.key.clone());
            }
        }
        by_vip
    }

    /// Returns the EndpointSlices of `service`.
    pub fn endpoint_slices(&self, service: &ServiceKey) -> impl Iterator<Item = &EndpointSlice> {
        self.endpoint_slices.by_service(service)
    }

    /// Returns `true` if EndpointSlices cannot be read. Endpoints are then ignored, everything else works as usual.
    #[must_use]
    pub const fn endpoints_forbidden(&self) -> bool {
        self.endpoints_forbidden
    }

    /// Returns the interface `name`.
    #[must_use]
    pub fn interface(&self, name: &InterfaceName) -> Option<&Interface> {
        self.host_network.interface(name)
    }

    /// Returns all interfaces, sorted by name.
    pub fn interfaces(&self) -> impl Iterator<Item = &Interface> {
        self.host_network.interfaces()
    }

    /// Returns the interface of the default route.
    #[must_use]
    pub const fn default_interface(&self) -> Option<&InterfaceName> {
        self.host_network.default_interface()
    }

    /// Returns the interface of the last known default route, also while there is none for a moment.
    #[must_use]
    pub const fn last_default_interface(&self) -> Option<&InterfaceName> {
        self.host_network.last_default_interface()
    }

    /// Returns the gateways of default routes through `interface`.
    #[must_use]
    pub fn gateways(&self, interface: &InterfaceName) -> BTreeSet<IpAddr> {
        self.host_network.gateways(interface).cloned().unwrap_or_default()
    }

    /// Returns `true` if a default route of `family` has a gateway.
    #[must_use]
    pub fn has_gateway(&self, family: Family) -> bool {
        self.host_network.has_gateway(family)
    }

    /// Returns the addresses of all interfaces.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeSet<HostAddress> {
        self.host_network.addresses()
    }

    /// Returns `true` if `ip` is on `interface` as a host address (/32 or /128), no matter who added it.
    #[must_use]
    pub fn has_host_address(&self, interface: &InterfaceName, ip: IpAddr) -> bool {
        self.host_addresses(interface, ip).next().is_some()
    }

    fn has_foreign_host_address(&self, interface: &InterfaceName, ip: IpAddr) -> bool {
        self.host_addresses(interface, ip).any(|it| it.owner == AddressOwner::OtherProgram)
    }

    fn host_addresses(
        &self,
        interface: &InterfaceName,
        ip: IpAddr,
    ) -> impl Iterator<Item = &HostAddress> {
        let length = if ip.is_ipv4() { 32 } else { 128 };
        let (us, other) = (AddressOwner::ThisProgram, AddressOwner::OtherProgram);
        let host_address = |owner, is_temporary| HostAddress {
            interface: interface.clone(),
            ip,
            prefix_len: length,
            owner,
            is_temporary,
        };
        self.addresses().range(host_address(us, false)..=host_address(other, true))
    }

    /// Returns `true` if `interface` has IPv6, which gives it a link-local address at least.
    #[must_use]
    pub fn has_ipv6(&self, interface: &InterfaceName) -> bool {
        let lowest = HostAddress {
            interface: interface.clone(),
            ip: std::net::Ipv6Addr::UNSPECIFIED.into(),
            prefix_len: 0,
            owner: AddressOwner::ThisProgram,
            is_temporary: false,
        };
        let on_interface =
            self.addresses().range(lowest..).take_while(|it| it.interface == *interface);
        on_interface.into_iter().any(|it| !it.is_host_prefix())
    }

    /// Returns the Node `name`.
    #[must_use]
    pub fn node(&self, name: &NodeName) -> Option<&Node> {
        self.nodes.by_name.get(name)
    }

    /// Returns `true` if the cluster has Nodes, but none called `name`.
    #[must_use]
    pub fn is_unknown_node(&self, name: &NodeName) -> bool {
        let nodes = &self.nodes;
        nodes.synced && !nodes.by_name.is_empty() && !nodes.by_name.contains_key(name)
    }

    /// Returns all Nodes, sorted by name.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.by_name.values()
    }

    /// Returns the addresses of Nodes in the subnets of `interface`, without those of this host.
    #[must_use]
    pub fn nodes_on_link(&self, interface: &InterfaceName) -> BTreeSet<IpAddr> {
        let on_interface = self.addresses().iter().filter(|it| it.interface == *interface);
        let subnets = on_interface.filter(|it| !it.is_host_prefix());
        let subnets: Vec<IpNet> =
            subnets.filter_map(|it| IpNet::new(it.ip, it.prefix_len).ok()).collect();
        let own: BTreeSet<IpAddr> = self.addresses().iter().map(|it| it.ip).collect();
        let nodes = self.nodes.by_name.values().flat_map(|node| node.addresses.iter().copied());
        nodes
            .filter(|ip| !own.contains(ip) && subnets.iter().any(|subnet| subnet.contains(ip)))
            .collect()
    }

    /// Returns the Nodes other than `name` that are not healthy.
    #[must_use]
    pub fn other_unhealthy_nodes(&self, name: &NodeName) -> BTreeMap<NodeName, NodeHealth> {
        let known = self.nodes.by_name.values();
        let unhealthy = known.filter(|node| node.name != *name && !node.health.is_healthy());
        unhealthy.map(|node| (node.name.clone(), node.health)).collect()
    }

    /// Returns `true` if `name` is known to be the only Node of the cluster.
    #[must_use]
    pub fn is_only_node(&self, name: &NodeName) -> bool {
        self.nodes.synced && self.nodes.by_name.keys().eq([name])
    }

    /// Returns what this node owns, by interface.
    #[must_use]
    pub const fn ownership(&self) -> &BTreeMap<InterfaceName, Ownership> {
        &self.ownership
    }

    /// Returns the number of VIPs that are installed and announced.
    #[must_use]
    pub fn announced_vips(&self) -> usize {
        self.announced_vips.len()
    }

    /// Returns the state of the VIP `group` if this node owns it on `interface`.
    #[must_use]
    pub fn owned_group(&self, interface: &InterfaceName, group: GroupId) -> Option<&OwnedGroup> {
        self.ownership.get(interface)?.groups.get(&group)
    }

    /// Returns `true` if another node took over `group` from this one and routers may still send its traffic here.
    #[must_use]
    pub fn is_draining(&self, interface: &InterfaceName, group: GroupId) -> bool {
        self.ownership.get(interface).is_some_and(|ownership| ownership.draining.contains(&group))
    }

    /// Returns the nodes that are so much healthier in `role` that this node should stop serving.
    pub fn healthier_nodes(&self, role: Role) -> impl Iterator<Item = &NodeName> {
        self.ownership
            .values()
            .filter_map(move |ownership| ownership.healthier_nodes.get(&role))
            .flatten()
    }

    /// Returns `true` if the elections on all interfaces are settled, so this node owns nothing beyond
    /// [`Self::ownership`].
    #[must_use]
    pub fn ownership_settled(&self) -> bool {
        !self.ownership.is_empty() && self.ownership.values().all(|it| it.settled && !it.incomplete)
    }

    /// Returns `true` if `vip` is installed on `interface` and announced there.
    #[must_use]
    pub fn is_announced(&self, interface: &InterfaceName, vip: Vip) -> bool {
        self.announced_vips.contains(&(interface.clone(), vip))
    }

    /// Returns what routers have answered to the port mappings of this node.
    #[must_use]
    pub const fn port_mappings(&self) -> &Outcomes {
        &self.port_mappings
    }

    /// Returns the health of the API server on this host, or the result of the health check URL if one is configured.
    #[must_use]
    pub const fn api_server_health(&self) -> ApiServerHealth {
        match self.host_health.health_check {
            None => self.host_health.api_server_health,
            Some(true) => ApiServerHealth::Healthy,
            Some(false) => ApiServerHealth::Down,
        }
    }

    /// Returns `true` if kube-proxy on this host has worked before and fails now.
    #[must_use]
    pub const fn kube_proxy_failed(&self) -> bool {
        self.host_health.kube_proxy_failed
    }

    /// Returns the control-plane addresses; `None` until the first DNS lookup has finished.
    #[must_use]
    pub const fn control_plane_addresses(&self) -> Option<&BTreeSet<Vip>> {
        self.control_plane_vips.as_ref()
    }

    /// Returns the BGP peers last read from the annotations of this Node.
    #[must_use]
    pub const fn node_peers(&self) -> Option<&NodePeers> {
        self.node_peers.as_ref()
    }

    /// Returns the error that prevents reading these annotations now.
    #[must_use]
    pub fn peers_error(&self) -> Option<&str> {
        self.peers_error.as_deref()
    }

    /// Returns `true` if this process shuts down.
    #[must_use]
    pub const fn shutting_down(&self) -> bool {
        self.shutting_down
    }

    /// Returns the names of the initial lists that are not complete yet.
    pub fn pending_lists(&self) -> impl Iterator<Item = &'static str> {
        self.pending_lists.0.iter().map(|list| list.name())
    }

    /// Returns `true` if the interfaces of this host are known.
    #[must_use]
    pub fn interfaces_synced(&self) -> bool {
        !self.pending_lists.0.contains(&InitialList::Interfaces)
    }

    /// Returns `true` if all initial lists are complete.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.pending_lists.0.is_empty()
    }
}

fn has_endpoint<'a>(mut slices: impl Iterator<Item = &'a EndpointSlice>) -> bool {
    slices.any(|slice| slice.endpoint_count > 0)
}

/// Returns the nodes with a serving endpoint, and those with a ready one.
fn nodes_with_endpoints<'a>(
    slices: impl Iterator<Item = &'a EndpointSlice>,
) -> [BTreeSet<&'a String>; 2] {
    let mut nodes = [BTreeSet::new(), BTreeSet::new()];
    for slice in slices {
        let [serving, ready] = &mut nodes;
        serving.extend(&slice.serving_nodes);
        ready.extend(&slice.ready_nodes);
    }
    nodes
}

/// Services whose part of the plan events may have changed.
#[derive(Debug, Default)]
pub(crate) struct AffectedServices {
    /// These Services.
    pub(crate) services: BTreeSet<ServiceKey>,
    /// All Services with one of these addresses.
    pub(crate) vips: BTreeSet<Vip>,
}

impl AffectedServices {
    /// Returns `true` if there are none.
    pub(crate) fn is_empty(&self) -> bool {
        self.services.is_empty() && self.vips.is_empty()
    }

    /// Adds the Services that `event` affects, which `state` does not include yet; `None` if it may affect all of them.
    pub(crate) fn add(mut self, event: &Event, state: &ClusterState) -> Option<Self> {
        self.services.extend(state.dhcp.services_affected_by(event)?);
        match event {
            Event::ServiceUpdated(Service { key, .. })
            | Event::ServiceDeleted(key)
            | Event::VipHostWritten(key, _) => drop(self.services.insert(key.clone())),
            Event::EndpointSliceUpdated(slice) => {
                self.services.extend(state.endpoint_slices.service_of.get(&slice.key).cloned());
                self.services.insert(slice.service.clone());
            }
            Event::EndpointSliceDeleted(key) => {
                self.services.extend(state.endpoint_slices.service_of.get(key).cloned());
            }
            Event::ServiceNamesResolved(resolved) => {
                let affected = state.service_names.services_affected_by(resolved);
                self.services.extend(affected.cloned());
            }
            Event::OwnershipChanged(ownership) => {
                self.vips.extend(changed_vips(&state.ownership, ownership)?);
            }
            Event::AnnouncedVipsChanged(announced) => {
                let changed = state.announced_vips.symmetric_difference(announced);
                self.vips.extend(changed.map(|(_, vip)| *vip));
            }
            Event::PortMappingsChanged(outcomes) => {
                self.vips.extend(crate::port_mapping::plan::changed_vips(
                    &state.port_mappings,
                    outcomes,
                ));
            }
            Event::CloudStateChanged { assignments, .. } => {
                self.vips.extend(cloud::changed_vips(&state.cloud_assignments, assignments));
            }
            // An owner gets one of these for each of its VIPs.
            Event::AddressUpdated(address) | Event::AddressRemoved(address)
                if address.is_host_prefix() =>
            {
                let is_foreign = address.owner == AddressOwner::OtherProgram;
                let was_foreign = state.has_foreign_host_address(&address.interface, address.ip);
                self.vips.extend(Vip::new(address.ip).ok().filter(|_| is_foreign || was_foreign));
            }
            // Addresses in a status count or not, depending on these.
            Event::NodeAddressesChanged(_) if state.follows_status => return None,
            Event::NodeAddressesChanged(_)
            | Event::ApiServerAddressesChanged(_)
            | Event::ControlPlaneLeaseRead(_)
            | Event::ClusterIpsChanged(..) => {
                self.vips.extend(state.cluster_addresses.changed_by(event))
            }
            Event::AddressConflictConfirmed(vip) => drop(self.vips.insert(*vip)),
            Event::AddressesProbed(results) => {
                let known = &state.probe_results;
                self.vips.extend(
                    known
                        .keys()
                        .chain(results.keys())
                        .filter(|it| known.get(it) != results.get(it)),
                );
            }
            Event::HeardNodesChanged(_) => {
                let needs_node = |it: &&Service| {
                    it.traffic_policy == TrafficPolicy::Local || it.interface.is_some()
                };
                self.services.extend(state.services().filter(needs_node).map(|it| it.key.clone()));
            }
            Event::NodeUpdated(node)
                if state.node(&node.name).is_some_and(|it| it.addresses == node.addresses) => {}
            Event::ApiServerHealthChanged(_)
            | Event::ControlPlaneHealthChecked(_)
            | Event::KubeProxyHealthChanged(_)
            | Event::DhcpLeasesChanged(_)
            | Event::NodePeersRead(_)
            | Event::NodePeersUnavailable(_) => {}
            _ => return None,
        }
        Some(self)
    }
}

/// Returns the addresses that were added to or removed from owned groups; `None` if there are other differences.
fn changed_vips(
    before: &BTreeMap<InterfaceName, Ownership>,
    after: &BTreeMap<InterfaceName, Ownership>,
) -> Option<BTreeSet<Vip>> {
    let mut changed = BTreeSet::new();
    if !before.keys().eq(after.keys()) {
        return None;
    }
    for (before, after) in before.values().zip(after.values()) {
        let is_same = before.groups.keys().eq(after.groups.keys())
            && before.draining == after.draining
            && before.healthier_nodes == after.healthier_nodes;
        if !is_same {
            return None;
        }
        for (before, after) in before.groups.values().zip(after.groups.values()) {
            if before.epoch != after.epoch {
                return None;
            }
            changed.extend(before.vips.symmetric_difference(&after.vips));
        }
    }
    Some(changed)
}

// EndpointSlices by Service.

/// All known EndpointSlices. There are at least as many as Services, so nothing is stored twice.
#[derive(Debug, Clone, Default)]
pub(crate) struct EndpointSliceIndex {
    /// Slices of each Service, sorted by name.
    by_service: BTreeMap<ServiceKey, Box<[EndpointSlice]>>,
    /// Service of each slice.
    service_of: BTreeMap<ObjectKey, ServiceKey>,
}

impl EndpointSliceIndex {
    /// Inserts or replaces a slice.
    fn insert(&mut self, slice: EndpointSlice) {
        self.remove(&slice.key);
        self.service_of.insert(slice.key.clone(), slice.service.clone());
        let known = self.by_service.entry(slice.service.clone()).or_default();
        let mut slices = std::mem::take(known).into_vec();
        let position = slices.partition_point(|other| other.key < slice.key);
        slices.insert(position, slice);
        *known = slices.into();
    }

    /// Removes a slice.
    fn remove(&mut self, key: &ObjectKey) {
        let Some(service) = self.service_of.remove(key) else { return };
        let Some(known) = self.by_service.remove(&service) else { return };
        let others: Box<[_]> = known.into_iter().filter(|slice| slice.key != *key).collect();
        if !others.is_empty() {
            self.by_service.insert(service, others);
        }
    }

    /// Returns the slices of `service`.
    fn by_service(&self, service: &ServiceKey) -> impl Iterator<Item = &EndpointSlice> {
        self.by_service.get(service).into_iter().flatten()
    }
}

// Events that change the cluster state. Watchers parse what they receive; nothing else enters the planner.

/// A change of the cluster or of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most events are about Services")]
pub enum Event {
    /// UID of the Service `default/kubernetes`, which identifies the cluster. Sent before all objects of the cluster,
    /// if it can be read.
    ClusterIdentified(String),
    /// A Service of type LoadBalancer was added or changed.
    ServiceUpdated(Service),
    /// A Service was deleted or changed to another type.
    ServiceDeleted(ServiceKey),
    /// This process wrote itself to a Service as the announcing node, in this epoch of its ownership.
    VipHostWritten(ServiceKey, Epoch),
    /// The initial list of Services is complete.
    ServicesSynced,
    /// Complete set of the DNS names of Services that were looked up, with their addresses.
    ServiceNamesResolved(ResolvedNames),
    /// Complete set of the DHCP leases of the plan, as the clients know them.
    DhcpLeasesChanged(LeaseStatuses),
    /// An EndpointSlice was added or changed.
    EndpointSliceUpdated(EndpointSlice),
    /// An EndpointSlice was deleted; the key is that of the slice.
    EndpointSliceDeleted(ObjectKey),
    /// The initial list of EndpointSlices is complete.
    EndpointSlicesSynced,
    /// RBAC forbids access to EndpointSlices.
    EndpointSlicesForbidden,
    /// A Node was added or changed.
    NodeUpdated(Node),
    /// A Node was deleted.
    NodeDeleted(NodeName),
    /// The initial list of Nodes is complete.
    NodesSynced,
    /// RBAC forbids access to Nodes.
    NodesForbidden,
    /// Complete set of the other nodes whose hellos arrive, and that announce Services of this cluster.
    HeardNodesChanged(BTreeSet<NodeName>),
    /// Complete set of the addresses of all Nodes.
    NodeAddressesChanged(NodeAddresses),
    /// Complete set of the addresses of the API servers.
    ApiServerAddressesChanged(BTreeSet<IpAddr>),
    /// The control-plane addresses that another process has recorded on their Lease.
    ControlPlaneLeaseRead(BTreeSet<IpAddr>),
    /// The cluster IPs of a Service of any type; none if it was deleted.
    ClusterIpsChanged(ServiceKey, Box<[IpAddr]>),
    /// The `data` of the ConfigMap with the pools, if tenants are isolated; `None`: it does not exist.
    TenantPoolsChanged(Option<BTreeMap<String, String>>),
    /// RBAC forbids access to that ConfigMap. What was read before stays in use.
    TenantPoolsForbidden,
    /// Another host keeps answering for an address of a group that this node owns.
    AddressConflictConfirmed(Vip),
    /// Complete set of the results of the probes that the plan asks for.
    AddressesProbed(ProbeResults),
    /// An interface was added or changed.
    InterfaceUpdated(Interface),
    /// An interface was removed.
    InterfaceRemoved(InterfaceName),
    /// An address was added to an interface or changed.
    AddressUpdated(HostAddress),
    /// An address was removed from an interface.
    AddressRemoved(HostAddress),
    /// Interface of the default route: of the IPv4 one if there is one, otherwise of the IPv6 one.
    DefaultInterfaceChanged(Option<InterfaceName>),
    /// Complete set of gateways of default routes, by interface.
    GatewaysChanged(BTreeMap<InterfaceName, BTreeSet<IpAddr>>),
    /// The initial list of interfaces, addresses and default routes is complete.
    InterfacesSynced,
    /// Complete set of VIP groups that this node owns, by interface.
    OwnershipChanged(BTreeMap<InterfaceName, Ownership>),
    /// Complete set of VIPs that are installed on an interface and announced.
    AnnouncedVipsChanged(BTreeSet<(InterfaceName, Vip)>),
    /// Complete set of what routers have answered to the port mappings of this node.
    PortMappingsChanged(Outcomes),
    /// The assignments, or the state of the cloud API, have changed.
    CloudStateChanged {
        /// Complete set of the owned addresses with their state.
        assignments: Assignments,
        /// This node cannot move any address.
        is_api_failing: bool,
    },
    /// Health of the API server on this host; down until the first event.
    ApiServerHealthChanged(ApiServerHealth),
    /// Result of the health check URL for the control plane; replaces the health of the API server on this host.
    ControlPlaneHealthChecked(bool),
    /// Health of kube-proxy on this host; sent only if there is one.
    KubeProxyHealthChanged(bool),
    /// Complete set of control-plane addresses, with DNS names resolved; empty if no name resolved.
    ControlPlaneAddressesResolved(BTreeSet<Vip>),
    /// BGP peers were read from the annotations of this Node, or from the API of its cloud.
    NodePeersRead(NodePeers),
    /// No valid BGP peers can be read there, with the reason. Peers that were read before stay in use.
    NodePeersUnavailable(String),
    /// The configuration file has another control-plane address or interface. The addresses are unknown until they are resolved.
    ControlPlaneConfigured(Option<ControlPlaneConfig>),
    /// This process shuts down. Nothing new is taken over or announced from now on.
    ShutdownRequested,
}

#[cfg(test)]
pub(crate) mod tests;
