//! Objects of Kubernetes: Services, their endpoints, Nodes, and what limits the addresses of Services.

use crate::model::affected::Affected;
use crate::model::config::Config;
use crate::model::external_ports::{ExternalPortIndex, ExternalPorts};
use crate::model::heard_members::HeardNodes;
use crate::model::hello::Epoch;
use crate::model::interface::InterfaceName;
use crate::model::reserved_addresses::{ClusterAddresses, ReservedAddressEvent};
use crate::model::state::endpoint_slices::EndpointSliceIndex;
use crate::model::subnets::KnownSubnets;
use crate::model::tenants::TenantRules;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{
    EndpointSlice, Exclusion, Ingress, Node, NodeHealth, NodeName, ObjectKey, Service, ServiceKey,
    ServiceOptions, ServiceType, TrafficPolicy,
};
use types::labels::Labels;
use types::placement::known_pools::KnownPools;
use types::placement::settings::ClassRule;
use types::pools::Pools;
use types::status_conditions::StatusConditions;

/// A change of the cluster. Watchers parse what they receive; nothing else enters the planner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterEvent {
    /// UID of the Service `default/kubernetes`, which identifies the cluster. Sent before all objects of the cluster,
    /// if it can be read.
    ClusterIdentified(String),
    /// A Service of type LoadBalancer was added or changed.
    ServiceUpdated(Service),
    /// A Service of another type was added or changed, and has something on it that this program writes.
    FormerLoadBalancerUpdated(Service),
    /// A Service was deleted, or has another type and nothing of this program.
    ServiceDeleted(ServiceKey),
    /// The `spec.externalIPs` of a Service of any type; none if it was deleted.
    ExternalPortsChanged(ServiceKey, ExternalPorts),
    /// This process wrote itself to a Service as the announcing node, in this epoch of its ownership.
    VipHostWritten(ServiceKey, Epoch),
    /// The initial list of Services is complete.
    ServicesSynced,
    /// An EndpointSlice was added or changed.
    EndpointSliceUpdated(EndpointSlice),
    /// An EndpointSlice was deleted; the key is that of the slice.
    EndpointSliceDeleted(ObjectKey),
    /// The initial list of EndpointSlices is complete.
    EndpointSlicesSynced,
    /// The same, for slices that were made of Endpoints.
    EndpointsSynced,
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
    /// Whether other Nodes come without labels, or not at all. That saves memory until a pool selects nodes.
    NodeLabelsOmitted(bool),
    /// Services have to wait for [`Self::SubnetsChanged`]: without it, a restart would regroup their addresses.
    SubnetsAwaited,
    /// Complete set of the subnets that nodes have published.
    SubnetsChanged(KnownSubnets),
    /// Complete set of the other nodes whose hellos arrive, and that announce Services of this cluster.
    HeardNodesChanged(HeardNodes),
    /// Complete set of the Services on which another program keeps undoing the writes of this node.
    UndoneServicesChanged(BTreeSet<ServiceKey>),
    /// Complete set of the nodes whose pods may be gone: they are silent, have just come back, or their kube-vip has stopped.
    SuspectNodesChanged(BTreeSet<NodeName>),
    /// The ConfigMap with the pools is being read. Sent before [`Self::ServicesSynced`], so that plans wait for the answer.
    PoolsRequested,
    /// The `data` of that ConfigMap; `None`: it does not exist.
    PoolsChanged(Option<BTreeMap<String, String>>),
    /// RBAC forbids access to that ConfigMap, or its first reads have failed. What was read before stays in use.
    PoolsForbidden,
    /// Outside a cluster: all peers with their addresses. They are asked as witnesses, and a single one waits for none.
    PeersConfigured(BTreeMap<NodeName, Vec<IpAddr>>),
    /// Addresses of the cluster itself have changed.
    Reserved(ReservedAddressEvent),
}

impl ClusterEvent {
    /// Returns the event for a Service of any type that was added or changed.
    #[must_use]
    pub fn for_service(service: Service) -> Self {
        let ServiceOptions { vip_host, dhcp, port_mapping, egress, .. } = &service.options;
        let has_leftovers = vip_host.is_some()
            || dhcp.as_ref().is_some_and(|annotations| annotations.record.is_some())
            || port_mapping.as_ref().is_some_and(|options| !options.record.is_empty())
            || egress.as_ref().is_some_and(|options| !options.written.is_empty())
            || !service.shared_addresses().is_empty()
            || !service.used_by_nodes().is_empty()
            || service.pool_record().is_some()
            || !service.control_plane_vips().is_empty()
            || service.outside_pools().is_some()
            || service.ready().is_some()
            || service.dns_group().is_some();
        // The cloud provider removes what it has written for the addresses of nodes.
        let is_left_alone = service.ignored || service.node_pool().is_some();
        match service.kind {
            ServiceType::LoadBalancer => Self::ServiceUpdated(service),
            ServiceType::Other if has_leftovers && !is_left_alone => {
                Self::FormerLoadBalancerUpdated(service)
            }
            ServiceType::Other => Self::ServiceDeleted(service.key),
        }
    }

    /// Returns the key of the Service that it replaces or removes.
    pub const fn service_key(&self) -> Option<&ServiceKey> {
        match self {
            Self::ServiceUpdated(Service { key, .. })
            | Self::FormerLoadBalancerUpdated(Service { key, .. })
            | Self::ServiceDeleted(key) => Some(key),
            _ => None,
        }
    }
}

/// What is known of the cluster.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact by itself")]
pub struct Cluster {
    uid: Option<String>,
    // A B-tree node stores eleven values inline, so large values are boxed.
    services: BTreeMap<ServiceKey, Box<Service>>,
    former_load_balancers: BTreeMap<ServiceKey, Box<Service>>,
    /// Number of our Services that have each address in their status.
    status_ips: BTreeMap<IpAddr, u32>,
    written_hosts: BTreeMap<ServiceKey, Epoch>,
    endpoint_slices: EndpointSliceIndex,
    endpoint_source: EndpointSource,
    nodes: BTreeMap<NodeName, Node>,
    nodes_synced: bool,
    /// [`ClusterEvent::NodeLabelsOmitted`].
    omits_node_labels: bool,
    /// The subnets that nodes have published.
    pub subnets: KnownSubnets,
    awaits_subnets: bool,
    /// Other nodes whose hellos arrive.
    heard_nodes: HeardNodes,
    /// Those, and Nodes whose hellos have arrived earlier. A node whose process restarts is silent, and goes on serving.
    once_heard_nodes: HeardNodes,
    /// Those of them that have been silent for longer than a restart takes.
    pub departed_nodes: BTreeSet<NodeName>,
    suspect_nodes: BTreeSet<NodeName>,
    /// [`ClusterEvent::UndoneServicesChanged`].
    pub undone_services: BTreeSet<ServiceKey>,
    /// The addresses that no Service gets.
    pub addresses: ClusterAddresses,
    /// The ports that Services have through `spec.externalIPs`.
    pub external_ports: ExternalPortIndex,
    /// What the Services of each namespace may ask for.
    pub tenant_rules: TenantRules,
    /// Named pools and BGP peers of the ConfigMap.
    pub pools: KnownPools,
    /// Other controllers write the status of Services (`disable_service_updates`).
    follows_status: bool,
    /// [`Config::class`].
    class: ClassRule,
    /// [`Config::followed_classes`].
    followed_classes: BTreeSet<String>,
    /// [`Config::dsr`].
    dsr_by_default: bool,
    pending_lists: BTreeSet<InitialList>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum InitialList {
    Services,
    EndpointSlices,
    Nodes,
    Pools,
}

/// The kind of object that the role lets this process read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndpointSource {
    Slices,
    Endpoints,
    Forbidden,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            uid: None,
            services: BTreeMap::new(),
            former_load_balancers: BTreeMap::new(),
            status_ips: BTreeMap::new(),
            written_hosts: BTreeMap::new(),
            endpoint_slices: EndpointSliceIndex::default(),
            endpoint_source: EndpointSource::Slices,
            nodes: BTreeMap::new(),
            nodes_synced: false,
            omits_node_labels: false,
            subnets: KnownSubnets::default(),
            awaits_subnets: false,
            heard_nodes: HeardNodes::new(),
            once_heard_nodes: HeardNodes::new(),
            departed_nodes: BTreeSet::new(),
            suspect_nodes: BTreeSet::new(),
            undone_services: BTreeSet::new(),
            addresses: ClusterAddresses::default(),
            external_ports: ExternalPortIndex::default(),
            tenant_rules: TenantRules::Off,
            pools: KnownPools::default(),
            follows_status: false,
            class: ClassRule { name: String::new(), accept_unset: true },
            followed_classes: BTreeSet::new(),
            dsr_by_default: false,
            pending_lists: [InitialList::Services, InitialList::EndpointSlices, InitialList::Nodes]
                .into(),
        }
    }
}

impl Cluster {
    /// Creates an empty state. It waits for initial lists only if Services are announced.
    pub fn new(config: &Config) -> Self {
        let mut cluster = Self {
            follows_status: !config.update_status,
            class: config.class.clone(),
            followed_classes: config.followed_classes.clone(),
            dsr_by_default: config.dsr,
            ..Self::default()
        };
        if !config.services {
            cluster.pending_lists.clear();
        } else if let Some(key) = &config.tenant_pools {
            cluster.pending_lists.insert(InitialList::Pools);
            cluster.tenant_rules = TenantRules::Unreadable(key.clone());
        }
        cluster
    }

    /// Applies an event, and returns what has to be planned again.
    pub fn apply(&mut self, event: ClusterEvent) -> Affected {
        match event {
            ClusterEvent::ClusterIdentified(uid) => {
                Affected::by_replacing(&mut self.uid, Some(uid), |_, _| Affected::Everything)
            }
            ClusterEvent::ServiceUpdated(service) => self.update_service(service),
            ClusterEvent::FormerLoadBalancerUpdated(service) => {
                let affected = self.remove_service(&service.key);
                if self.follows_status {
                    return affected;
                }
                self.former_load_balancers.insert(service.key.clone(), Box::new(service));
                affected.and(Affected::NODE)
            }
            ClusterEvent::ServiceDeleted(key) => self.remove_service(&key),
            ClusterEvent::ExternalPortsChanged(key, new) => self.external_ports.update(key, new),
            ClusterEvent::VipHostWritten(key, epoch) => {
                if self.services.contains_key(&key) {
                    self.written_hosts.insert(key.clone(), epoch);
                }
                Affected::services([key])
            }
            ClusterEvent::ServicesSynced => self.mark_list_synced(InitialList::Services),
            ClusterEvent::EndpointSliceUpdated(slice) => {
                let affected = self.affected_by_slice(&slice.key, Some(&slice));
                self.endpoint_slices.insert(slice);
                affected
            }
            ClusterEvent::EndpointSliceDeleted(key) => {
                let affected = self.affected_by_slice(&key, None);
                self.endpoint_slices.remove(&key);
                affected
            }
            ClusterEvent::EndpointSlicesSynced => {
                self.endpoint_source = EndpointSource::Slices;
                self.mark_list_synced(InitialList::EndpointSlices)
            }
            ClusterEvent::EndpointsSynced => {
                self.endpoint_source = EndpointSource::Endpoints;
                self.mark_list_synced(InitialList::EndpointSlices)
            }
            // Keep what is known: an API server that starts also rejects requests for a moment.
            ClusterEvent::EndpointSlicesForbidden => {
                if self.pending_lists.contains(&InitialList::EndpointSlices) {
                    self.endpoint_source = EndpointSource::Forbidden;
                }
                self.mark_list_synced(InitialList::EndpointSlices)
            }
            ClusterEvent::NodeUpdated(node) => self.update_node(&node),
            ClusterEvent::NodeLabelsOmitted(are_omitted) => {
                self.omits_node_labels = are_omitted;
                Affected::Everything
            }
            ClusterEvent::SubnetsAwaited => {
                self.awaits_subnets = true;
                Affected::NODE
            }
            ClusterEvent::SubnetsChanged(subnets) => self.update_subnets(subnets),
            ClusterEvent::NodeDeleted(name) => {
                self.nodes.remove(&name).map_or(Affected::Nothing, |_| Affected::Everything)
            }
            ClusterEvent::NodesSynced => {
                self.nodes_synced = true;
                self.mark_list_synced(InitialList::Nodes)
            }
            ClusterEvent::PeersConfigured(peers) => {
                let node = |(name, addresses): (NodeName, _)| {
                    (
                        name.clone(),
                        Node {
                            name,
                            health: NodeHealth::HEALTHY,
                            service_labels: BTreeMap::new(),
                            exclusion: None,
                            tunnel_addresses: Vec::new(),
                            labels: Labels::default(),
                            addresses,
                        },
                    )
                };
                (self.nodes, self.nodes_synced) = (peers.into_iter().map(node).collect(), true);
                self.mark_list_synced(InitialList::Nodes)
            }
            ClusterEvent::NodesForbidden => self.mark_list_synced(InitialList::Nodes),
            ClusterEvent::HeardNodesChanged(nodes) => self.update_heard_nodes(nodes),
            ClusterEvent::UndoneServicesChanged(services) => {
                Affected::by_replacing(&mut self.undone_services, services, |known, new| {
                    Affected::services(known.symmetric_difference(new).cloned())
                })
            }
            ClusterEvent::SuspectNodesChanged(nodes) => self.set_suspect_nodes(nodes),
            ClusterEvent::PoolsChanged(data) => self.update_pools(data.as_ref()),
            ClusterEvent::PoolsRequested => self.wait_for_pools(),
            ClusterEvent::PoolsForbidden => self.forbid_pools(),
            ClusterEvent::Reserved(event) => self.addresses.apply(event, self.follows_status),
        }
    }

    fn wait_for_pools(&mut self) -> Affected {
        if self.pools.has_answer() {
            return Affected::Nothing;
        }
        self.pending_lists.insert(InitialList::Pools);
        Affected::NODE
    }

    fn forbid_pools(&mut self) -> Affected {
        if self.pools.set_forbidden() {
            return self.mark_list_synced(InitialList::Pools);
        }
        Affected::Nothing
    }

    /// The caller adds the Services whose pool has changed, because only the features know all their addresses.
    fn update_pools(&mut self, data: Option<&BTreeMap<String, String>>) -> Affected {
        let latest = data.map(|data| Arc::new(Pools::parse(data)));
        let was_read = self.pools.is_read();
        self.pools.update(latest.clone(), self.services.values().map(Box::as_ref));
        if self.tenant_rules.is_on() {
            self.tenant_rules = latest.map_or(TenantRules::WithoutPools, TenantRules::WithPools);
        } else if was_read {
            return Affected::NODE;
        }
        self.mark_list_synced(InitialList::Pools)
    }

    fn update_node(&mut self, node: &Node) -> Affected {
        let Some(known) = self.nodes.insert(node.name.clone(), node.clone()) else {
            return Affected::Everything;
        };
        if known == *node {
            return Affected::Nothing;
        }
        let is_selected_alike = self
            .pools
            .node_selectors()
            .all(|selector| selector.matches(&known.labels) == selector.matches(&node.labels));
        let has_same_addresses =
            known.addresses == node.addresses && known.tunnel_addresses == node.tunnel_addresses;
        if is_selected_alike && has_same_addresses { Affected::NODE } else { Affected::Everything }
    }

    /// The caller adds the Services that another prober concerns, because only the features know all their addresses.
    fn update_subnets(&mut self, subnets: KnownSubnets) -> Affected {
        if !self.awaits_subnets && self.subnets.has_same_subnets(&subnets) {
            self.subnets = subnets;
            return Affected::Nothing;
        }
        self.awaits_subnets = false;
        self.subnets = subnets;
        Affected::Everything
    }

    fn update_heard_nodes(&mut self, nodes: HeardNodes) -> Affected {
        self.once_heard_nodes.retain(|name, _| self.nodes.contains_key(name));
        self.departed_nodes
            .retain(|name| self.nodes.contains_key(name) && !nodes.contains_key(name));
        for (name, interfaces) in &nodes {
            self.once_heard_nodes
                .entry(name.clone())
                .or_default()
                .extend(interfaces.iter().cloned());
        }
        // Candidates, and the Events about them, depend on who is heard.
        if !self.subnets.is_empty() || self.needs_node_labels() {
            return Affected::by_replacing(&mut self.heard_nodes, nodes, |_, _| {
                Affected::Everything
            });
        }
        // The last node with the interface of a pool may have gone.
        let pools = &self.pools;
        let is_in_pool = |service: &Service| {
            service
                .ingress
                .iter()
                .flat_map(|entry| Vip::new(entry.ip))
                .any(|vip| pools.of(vip).is_some())
        };
        // Whether the `vipHost` annotation of a Service is replaced or removed depends on whether the node
        // that it names is heard.
        let names_changed_node = |service: &Service| {
            let named = service.options.vip_host.clone().map(NodeName);
            named.is_some_and(|node| self.heard_nodes.get(&node) != nodes.get(&node))
        };
        let needs_node = |service: &Service| {
            service.traffic_policy == TrafficPolicy::Local
                || names_changed_node(service)
                || service.interface.is_some()
                || is_in_pool(service)
                || service.wants_egress()
        };
        let affected = self.services.iter().filter(|(_, service)| needs_node(service));
        let affected = Affected::services(affected.map(|(key, _)| key.clone()));
        Affected::by_replacing(&mut self.heard_nodes, nodes, |_, _| affected)
    }

    fn update_service(&mut self, service: Service) -> Affected {
        let (key, known) = (service.key.clone(), self.service(&service.key));
        if known == Some(&service) {
            return Affected::Nothing;
        }
        // The name of the node is written again if it was removed, but not if another owner has replaced it.
        if known.is_some_and(|known| known.options.vip_host.is_some())
            && service.options.vip_host.is_none()
        {
            self.written_hosts.remove(&key);
        }
        self.pools.update_service(self.services.get(&key).map(Box::as_ref), Some(&service));
        self.former_load_balancers.remove(&key);
        let by_status = self.count_status_ips(&key, our_ingress(&service, &self.class));
        self.services.insert(key.clone(), Box::new(service));
        Affected::services([key]).and(by_status)
    }

    /// Counts the addresses of `ingress` instead of those in the known status of the Service `key`.
    fn count_status_ips(&mut self, key: &ServiceKey, ingress: &[Ingress]) -> Affected {
        let known = self.services.get(key).map(|known| our_ingress(known, &self.class));
        let known = known.unwrap_or_default();
        let mut changed = Vec::new();
        for entry in ingress {
            let count = self.status_ips.entry(entry.ip).or_default();
            if *count == 0 {
                changed.push(entry.ip);
            }
            *count = count.saturating_add(1);
        }
        for entry in known {
            let count = self.status_ips.entry(entry.ip).or_default();
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.status_ips.remove(&entry.ip);
                changed.push(entry.ip);
            }
        }
        // A Node's address counts as its own only while it is not a VIP. If that changes, the plan of any
        // Service may change.
        let is_of_node = |ip| self.nodes.values().any(|node| node.addresses.contains(ip));
        if self.is_listed() && changed.iter().any(is_of_node) {
            return Affected::Everything;
        }
        Affected::Nothing
    }

    /// Returns whether kube-vip has written `ip` into the status of a Service.
    pub fn is_in_a_status(&self, ip: IpAddr) -> bool {
        !self.follows_status && self.status_ips.contains_key(&ip)
    }

    fn remove_service(&mut self, key: &ServiceKey) -> Affected {
        self.written_hosts.remove(key);
        self.pools.update_service(self.services.get(key).map(Box::as_ref), None);
        let by_status = self.count_status_ips(key, &[]);
        match (self.services.remove(key), self.former_load_balancers.remove(key)) {
            (Some(_), _) => Affected::services([key.clone()]).and(by_status),
            (None, Some(_)) => Affected::NODE,
            (None, None) => Affected::Nothing,
        }
    }

    fn set_suspect_nodes(&mut self, nodes: BTreeSet<NodeName>) -> Affected {
        let changed: BTreeSet<NodeName> =
            self.suspect_nodes.symmetric_difference(&nodes).cloned().collect();
        if changed.is_empty() {
            return Affected::Nothing;
        }
        self.suspect_nodes = nodes;
        let affected = self.services.keys().filter(|key| self.has_endpoint_on(key, &changed));
        Affected::services(affected.cloned())
    }

    fn mark_list_synced(&mut self, list: InitialList) -> Affected {
        self.pending_lists.remove(&list);
        Affected::Everything
    }

    /// Returns the Services that other nodes can announce once `slice` has replaced the slice `key`.
    fn affected_by_slice(&self, key: &ObjectKey, slice: Option<&EndpointSlice>) -> Affected {
        let owners = self
            .endpoint_slices
            .service_of
            .get(key)
            .into_iter()
            .chain(slice.map(|slice| &slice.service));
        let changed = owners.filter_map(|owner| self.service(owner)).filter(|service| {
            let slice = slice.filter(|slice| slice.service == service.key);
            let follows_endpoints = service.wants_dsr(self.dsr_by_default)
                || service.wants_egress()
                || !self.suspect_nodes.is_empty();
            follows_endpoints
                && self.endpoint_slices(&service.key).find(|known| known.key == *key) != slice
                || self.endpoint_slices.changes_announcers(service, key, slice)
        });
        changed
            .map(|service| Affected::services([service.key.clone()]))
            .fold(Affected::Nothing, Affected::and)
    }

    /// Returns `true` if `service` differs from the known one only in its status, in the node that announces it, or in an annotation
    /// that is not read here.
    pub fn is_status_only_change(&self, service: &Service) -> bool {
        self.service(&service.key).is_some_and(|known| {
            let (version, ingress) = (service.version.clone(), service.ingress.clone());
            let mut reported = Service { version, ingress, ..known.clone() };
            reported.options.vip_host.clone_from(&service.options.vip_host);
            // The record of the pool and the condition for users are written with the addresses.
            let mut conditions = reported.conditions.take().unwrap_or_default();
            conditions.pool = service.pool_record().cloned();
            conditions.ready = service.ready().cloned();
            conditions.ready_since =
                service.conditions.as_ref().and_then(|new| new.ready_since.clone());
            if *conditions != StatusConditions::default() {
                reported.conditions = Some(conditions);
            }
            reported == *service
        })
    }

    /// Returns `true` if the addresses that another controller has written into the status of a Service are announced. That
    /// needs the addresses of Nodes, by which k3s announces Services.
    pub const fn follows_status(&self) -> bool {
        self.follows_status && self.addresses.nodes().is_some()
    }

    /// Returns whether `service` has a class whose addresses are announced from the status.
    pub fn is_followed(&self, service: &Service) -> bool {
        let class = service.load_balancer_class.as_ref();
        class.is_some_and(|class| self.followed_classes.contains(class))
    }

    /// Returns the addresses in the status of `service`, without those that are known to belong to a Node.
    pub fn reported_vips(&self, service: &Service) -> impl Iterator<Item = Vip> {
        let is_node =
            move |ip| self.follows_status && self.addresses.nodes_with(ip).next().is_some();
        let reported = service.ingress.iter().filter(move |ingress| !is_node(ingress.ip));
        reported.filter_map(|ingress| Vip::new(ingress.ip).ok())
    }

    /// Returns the UID of the cluster, if known.
    #[must_use]
    pub fn uid(&self) -> Option<&str> {
        self.uid.as_deref()
    }

    /// Returns all Services of type LoadBalancer, sorted by key.
    pub fn services(&self) -> impl Iterator<Item = &Service> {
        self.services.values().map(Box::as_ref)
    }

    /// Returns the Services of other types that have something on them which this program writes.
    pub fn former_load_balancers(&self) -> impl Iterator<Item = &Service> {
        self.former_load_balancers.values().map(Box::as_ref)
    }

    /// Returns a Service of type LoadBalancer.
    #[must_use]
    pub fn service(&self, key: &ServiceKey) -> Option<&Service> {
        self.services.get(key).map(Box::as_ref)
    }

    /// Returns the epoch in which this process last wrote the announcing node to `service`.
    #[must_use]
    pub fn written_host_epoch(&self, service: &ServiceKey) -> Option<Epoch> {
        self.written_hosts.get(service).copied()
    }

    /// Has the announcing node written again if `services` return to a group of this node, whose epoch may be the same.
    pub fn forget_written_hosts(&mut self, services: &[ServiceKey]) {
        for service in services {
            self.written_hosts.remove(service);
        }
    }

    /// Returns the EndpointSlices of `service`.
    pub fn endpoint_slices(&self, service: &ServiceKey) -> impl Iterator<Item = &EndpointSlice> {
        self.endpoint_slices.by_service(service)
    }

    /// Returns the keys of all Services that have EndpointSlices, whatever their type is.
    pub fn services_with_slices(&self) -> impl Iterator<Item = &ServiceKey> {
        self.endpoint_slices.services()
    }

    /// Returns the Service of the EndpointSlice `slice`.
    pub fn service_of_slice(&self, slice: &ObjectKey) -> Option<&ServiceKey> {
        self.endpoint_slices.service_of.get(slice)
    }

    /// Returns the nodes with ready endpoints of `service`, and their number. A pod has one for each family.
    pub fn ready_endpoints(&self, service: &ServiceKey) -> BTreeMap<NodeName, u16> {
        let mut counts: BTreeMap<NodeName, u16> = BTreeMap::new();
        for (node, count) in self.endpoint_slices(service).flat_map(EndpointSlice::ready_endpoints)
        {
            let sum = counts.entry(NodeName(node.clone())).or_default();
            *sum = sum.saturating_add(count);
        }
        counts
    }

    /// Returns whether `service` has an endpoint on any of `nodes`, ready or not.
    pub fn has_endpoint_on(&self, service: &ServiceKey, nodes: &BTreeSet<NodeName>) -> bool {
        nodes.iter().any(|node| {
            let mut endpoints = self.endpoint_slices(service).flat_map(EndpointSlice::endpoints);
            endpoints.any(|endpoint| endpoint.node == Some(&node.0))
        })
    }

    /// Returns the nodes of [`ClusterEvent::SuspectNodesChanged`].
    pub const fn suspect_nodes(&self) -> &BTreeSet<NodeName> {
        &self.suspect_nodes
    }

    /// Returns `true` if neither EndpointSlices nor Endpoints can be read.
    #[must_use]
    pub const fn endpoints_forbidden(&self) -> bool {
        matches!(self.endpoint_source, EndpointSource::Forbidden)
    }

    /// Returns whether `service` depends on where its pods are, while the role hides that.
    pub fn lacks_right_for(&self, service: &Service) -> bool {
        self.endpoints_forbidden()
            && (service.traffic_policy == TrafficPolicy::Local || service.wants_egress())
    }

    /// Returns whether a Service may have endpoints that the role hides. Endpoints objects omit terminating pods, which
    /// kube-proxy still serves, and a Service without a selector may have only slices.
    #[must_use]
    pub const fn may_miss_endpoints(&self) -> bool {
        !matches!(self.endpoint_source, EndpointSource::Slices)
    }

    /// Returns the Node `name`.
    #[must_use]
    pub fn node(&self, name: &NodeName) -> Option<&Node> {
        self.nodes.get(name)
    }

    /// Returns `true` if the cluster has Nodes, but none called `name`.
    #[must_use]
    pub fn is_unknown_node(&self, name: &NodeName) -> bool {
        self.nodes_synced && !self.nodes.is_empty() && !self.nodes.contains_key(name)
    }

    /// Returns all Nodes, sorted by name.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values()
    }

    /// Returns the Nodes other than `name` that are not healthy.
    #[must_use]
    pub fn other_unhealthy_nodes(&self, name: &NodeName) -> BTreeMap<NodeName, NodeHealth> {
        let known = self.nodes.values();
        let unhealthy = known.filter(|node| node.name != *name && !node.health.is_healthy());
        unhealthy.map(|node| (node.name.clone(), node.health)).collect()
    }

    /// Returns the Nodes that are as healthy as `name`, and take its addresses all the same: all of them have the exclude label, and
    /// only `name` is cordoned.
    #[must_use]
    pub fn drain_targets(&self, name: &NodeName) -> BTreeSet<NodeName> {
        if !self.has_label_and_cordon(name) {
            return BTreeSet::new();
        }
        let labelled = self.nodes().filter(|node| node.exclusion == Some(Exclusion::Label));
        labelled.map(|node| node.name.clone()).collect()
    }

    /// Returns whether the Node `name` works and is cordoned.
    #[must_use]
    pub fn is_cordoned(&self, name: &NodeName) -> bool {
        let exclusion = self.node(name).and_then(|node| node.exclusion);
        matches!(exclusion, Some(Exclusion::Cordon | Exclusion::LabelAndCordon))
    }

    fn has_label_and_cordon(&self, name: &NodeName) -> bool {
        self.node(name).and_then(|node| node.exclusion) == Some(Exclusion::LabelAndCordon)
    }

    /// Returns whether the process on `name` has to know all Nodes, also in a large cluster.
    #[must_use]
    pub fn needs_all_nodes(&self, name: &NodeName) -> bool {
        self.needs_node_labels() || self.is_unknown_node(name) || self.has_label_and_cordon(name)
    }

    /// Returns `true` if `name` is known to be the only Node of the cluster.
    #[must_use]
    pub fn is_only_node(&self, name: &NodeName) -> bool {
        self.nodes_synced && self.nodes.keys().eq([name])
    }

    /// Returns `true` if hellos of the other node `name` arrive.
    pub fn is_heard(&self, name: &NodeName) -> bool {
        self.heard_nodes.contains_key(name)
    }

    /// Returns `true` if they arrive on `interface`. Nodes of different segments may share a second network.
    pub fn is_heard_on(&self, name: &NodeName, interface: &InterfaceName) -> bool {
        self.heard_nodes.get(name).is_some_and(|interfaces| interfaces.contains(interface))
    }

    /// Returns `true` if they have arrived on `interface` at any time since this process started.
    pub fn was_heard_on(&self, name: &NodeName, interface: &InterfaceName) -> bool {
        self.once_heard_nodes.get(name).is_some_and(|interfaces| interfaces.contains(interface))
    }

    /// Returns the other nodes whose hellos have arrived at any time since this process started.
    pub const fn once_heard_nodes(&self) -> &HeardNodes {
        &self.once_heard_nodes
    }

    /// Returns whether a pool or a peer selects nodes by their labels.
    #[must_use]
    pub fn needs_node_labels(&self) -> bool {
        self.pools.node_selectors().next().is_some()
    }

    /// Returns whether Nodes can be read, and the labels of the others have not arrived yet.
    pub const fn awaits_node_labels(&self) -> bool {
        self.nodes_synced && self.omits_node_labels
    }

    /// Returns whether all initial lists but the subnets of nodes are complete.
    pub fn is_listed(&self) -> bool {
        self.pending_lists.is_empty()
    }

    /// Returns the names of the initial lists that are not complete yet.
    pub(super) fn pending_lists(&self) -> impl Iterator<Item = &'static str> {
        let lists = self.pending_lists.iter().map(|list| match list {
            InitialList::Services => "Services",
            InitialList::EndpointSlices => "EndpointSlices",
            InitialList::Nodes => "Nodes",
            InitialList::Pools => "address pools",
        });
        // The subnets count as pending only once the other lists are complete, because those decide whether
        // subnets are read at all.
        let awaits_subnets = self.awaits_subnets && self.is_listed();
        lists.chain(awaits_subnets.then_some("subnets of nodes"))
    }
}

/// Returns the status of `service` if kube-vip writes it. Other load balancers, such as that of k3s,
/// write the real addresses of nodes there.
fn our_ingress<'a>(service: &'a Service, class: &ClassRule) -> &'a [Ingress] {
    if service.ignored || !class.accepts(service.load_balancer_class.as_deref()) {
        return &[];
    }
    &service.ingress
}
