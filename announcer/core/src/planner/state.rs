//! The state of the planner, and the events that change it. Each part applies its own.

use crate::model::affected::Affected;
use crate::model::config::{Config, ControlPlaneConfig};
use crate::model::host_network::{HostNetwork, NetworkEvent};
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::peer_vip::HealthByPeerVip;
use crate::model::state::State;
use crate::model::state::cluster::{Cluster, ClusterEvent};
use crate::model::state::health::HealthEvent;
use crate::model::state::ownership::OwnershipEvent;
use crate::model::subnets::KnownSubnets;
use crate::planner::features::{FeatureEvent, Features};
use crate::planner::followed_classes;
use std::collections::{BTreeMap, BTreeSet};
use types::address::{AddressRequest, Vip};
use types::kubernetes::{Service, ServiceKey};

/// A change of the cluster, of this host, or of a feature.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "most events are about Services")]
pub enum Event {
    /// Objects of Kubernetes.
    Cluster(ClusterEvent),
    /// Interfaces, addresses and default routes.
    Network(NetworkEvent),
    /// What this node owns and announces.
    Ownership(OwnershipEvent),
    /// Health of other components on this host.
    Health(HealthEvent),
    /// Outside a cluster, the health for all VIPs.
    PeerVipsChecked(HealthByPeerVip),
    /// What a feature has found out.
    Feature(FeatureEvent),
    /// Complete set of control-plane addresses, with DNS names resolved; empty if no name resolved.
    ControlPlaneAddressesResolved(BTreeSet<Vip>),
    /// The configuration file has another control-plane address or interface. The addresses are unknown until they are resolved.
    ControlPlaneConfigured(Option<ControlPlaneConfig>),
    /// This process is about to end, and the other programs of the node go on.
    RestartConfirmed(RestartScope),
    /// This process is about to end, and so is the node.
    NodeShutdownDetected,
    /// This process shuts down. Nothing new is taken over or announced from now on.
    ShutdownRequested,
}

/// Which routes may stay over a restart, beside those to Services without an owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartScope {
    /// Not if a load balancer of this process serves that address, or if its route would outlast it.
    pub has_control_plane: bool,
    /// Not if routers would drop their routes while other nodes still wait for the next process.
    pub has_elected_groups: bool,
}

/// All that a plan follows from, beside the configuration.
#[derive(Debug, Clone, Default)]
pub struct PlannerState {
    /// What all features know.
    pub common: State,
    pub(super) features: Features,
    pub(super) restart: Option<RestartScope>,
    pub(super) is_node_stopping: bool,
}

impl PlannerState {
    /// Creates an empty state for a process with `config`.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        let common = State { cluster: Cluster::new(config), ..State::default() };
        Self {
            features: Features::new(config, &common.cluster),
            common,
            restart: None,
            is_node_stopping: false,
        }
    }

    /// Applies an event, and returns what has to be planned again.
    pub fn apply(&mut self, event: Event) -> Affected {
        let affected = match event {
            Event::Cluster(event @ ClusterEvent::PoolsChanged(_)) => {
                let affected = self.apply_pools(event);
                return affected.and(self.decide_vlans_again());
            }
            Event::Cluster(ClusterEvent::SubnetsChanged(subnets)) => {
                return self.apply_subnets(subnets);
            }
            // A pod that replaces another on the same node changes nothing else in a plan.
            Event::Cluster(event) if self.features.restart_check.is_checking() => {
                return self.apply_to_cluster(event).and(Affected::NODE);
            }
            Event::Cluster(event) => return self.apply_to_cluster(event),
            Event::Network(event) => return HostNetwork::update(&mut self.common.network, event),
            Event::Ownership(event) => return self.common.ownership.apply(event),
            Event::Health(event) => return self.common.health.apply(event),
            Event::PeerVipsChecked(health) => {
                self.common.peer_vip_health = health;
                return Affected::NODE;
            }
            Event::Feature(event) => self.features.apply(event, &self.common.cluster),
            Event::ControlPlaneAddressesResolved(vips) => {
                self.common.configured_control_plane = Some(vips);
                Affected::Everything
            }
            Event::ControlPlaneConfigured(_) => {
                self.common.configured_control_plane = None;
                Affected::Everything
            }
            Event::RestartConfirmed(scope) => {
                self.restart = Some(scope);
                return Affected::NODE;
            }
            Event::NodeShutdownDetected => {
                self.is_node_stopping = true;
                return Affected::NODE;
            }
            Event::ShutdownRequested => {
                self.common.shutting_down = true;
                Affected::Everything
            }
        };
        let configured = self.common.configured_control_plane.as_ref();
        self.common.control_plane =
            configured.map(|vips| self.features.control_plane_addresses(vips));
        affected
    }

    /// Applies a new version of the ConfigMap. Services of pools that stay the same are not planned again.
    fn apply_pools(&mut self, event: ClusterEvent) -> Affected {
        let before = self.common.cluster.pools.clone();
        let affected = self.common.cluster.apply(event);
        let cluster = &self.common.cluster;
        if cluster.tenant_rules.is_on() {
            self.features.apply_tenant_rules(cluster);
        }
        if affected == Affected::Everything {
            return affected;
        }
        let has_other_peers = before.peers().ne(cluster.pools.peers());
        let mut changed = Vec::new();
        for service in cluster.services() {
            // For a Service of a followed class, the pools decide which of its addresses count at all.
            if cluster.is_followed(service) {
                changed.push(service.key.clone());
            }
            let vips = self.vips_of(service);
            // The candidates and warnings of a pool depend on its peers.
            if has_other_peers && vips.iter().any(|vip| cluster.pools.of(*vip).is_some()) {
                changed.push(service.key.clone());
            }
            if vips.iter().any(|vip| cluster.pools.differs_for(&before, service, *vip)) {
                changed.push(service.key.clone());
            }
        }
        affected.and(Affected::services(changed))
    }

    /// Applies the subnets of the nodes. Any renewal of a Lease may change a prober, which concerns only new addresses.
    fn apply_subnets(&mut self, subnets: KnownSubnets) -> Affected {
        let has_same_probers = self.common.cluster.subnets.probers() == subnets.probers();
        let affected = self.apply_to_cluster(ClusterEvent::SubnetsChanged(subnets));
        if has_same_probers {
            return affected;
        }
        let mut with_new_address = Vec::new();
        for service in self.common.cluster.services() {
            if self.vips_of(service).into_iter().any(|vip| !service.has_in_status(vip)) {
                with_new_address.push(service.key.clone());
            }
        }
        affected.and(Affected::services(with_new_address))
    }

    /// The ConfigMap has a say in which VLANs Services may ask for.
    fn decide_vlans_again(&mut self) -> Affected {
        let services = self.common.cluster.services();
        let with_vlan: Vec<Service> =
            services.filter(|service| service.options.vlan.is_some()).cloned().collect();
        let mut affected = Affected::Nothing;
        for service in with_vlan {
            affected = affected.and(self.apply_to_cluster(ClusterEvent::ServiceUpdated(service)));
        }
        affected
    }

    /// Applies an event, and passes what has changed about Services on to the features.
    fn apply_to_cluster(&mut self, mut event: ClusterEvent) -> Affected {
        if let ClusterEvent::ServiceUpdated(service) = &mut event {
            if self.common.cluster.is_followed(service) {
                followed_classes::drop_own_requests(service);
            }
            self.features.vlans.apply_to(service, &self.common.cluster);
        }
        let cluster = &mut self.common.cluster;
        let service = event.service_key().cloned();
        let backends = self.features.backends.changed_by(&event, cluster);
        let affected = cluster.apply(event);
        let affected = affected.and(self.features.backends.update(backends, cluster));
        match service.filter(|_| affected != Affected::Nothing) {
            Some(key) => affected.and(self.features.update_service(&key, cluster.service(&key))),
            None => affected,
        }
    }

    /// Returns the addresses that `service` has, or would have if nothing spoke against them.
    #[must_use]
    pub fn vips_of(&self, service: &Service) -> Vec<Vip> {
        let requests =
            self.features.addresses_of(service, &self.common.cluster).unwrap_or_default();
        requests.into_iter().filter_map(AddressRequest::vip).collect()
    }

    /// Returns the Services that request each address.
    #[must_use]
    pub fn services_by_vip(&self) -> BTreeMap<Vip, BTreeSet<ServiceKey>> {
        let mut by_vip: BTreeMap<Vip, BTreeSet<ServiceKey>> = BTreeMap::new();
        for service in self.common.cluster.services() {
            for vip in self.vips_of(service) {
                by_vip.entry(vip).or_default().insert(service.key.clone());
            }
        }
        by_vip
    }
}

/// What every stage reads.
pub(crate) struct Inputs<'a> {
    pub(super) all: &'a PlannerState,
    /// The part of `all` that most rules need.
    pub(super) state: &'a State,
    pub(super) config: &'a Config,
    pub(super) resolver: InterfaceResolver<'a>,
}

impl<'a> Inputs<'a> {
    pub(super) fn new(all: &'a PlannerState, config: &'a Config) -> Self {
        let state = &all.common;
        Self { all, state, config, resolver: InterfaceResolver::new(state, config) }
    }
}

#[cfg(test)]
pub(crate) mod tests;
