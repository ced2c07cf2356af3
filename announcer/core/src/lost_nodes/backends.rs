//! The Services behind ingress controllers in the planner. They have any type, so only their EndpointSlices are known.

use crate::lost_nodes::choice::{PortEndpoint, port_endpoints};
use crate::lost_nodes::table::MAX_RULES_PER_SERVICE;
use crate::model::affected::Affected;
use crate::model::config::Config;
use crate::model::state::State;
use crate::model::state::cluster::{Cluster, ClusterEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Family;
use types::kubernetes::{EndpointSlice, Protocol, ServiceKey};
use types::lost_nodes::PortName;
use types::node_status::problem::{NodeProblem, ProblemKind};

/// The Services with endpoints on suspect nodes.
pub type BackendServices = BTreeMap<ServiceKey, Arc<BackendService>>;

/// One of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackendService {
    /// A connection to one of its pods may go to another. These are the endpoints of each TCP port and family.
    Redirected(Vec<Vec<PortEndpoint>>),
    /// Connections to these TCP ports of these addresses stay as they are, also where another Service has the same pod.
    LeftAlone {
        /// The addresses of its endpoints.
        addresses: BTreeSet<IpAddr>,
        /// Their ports.
        ports: BTreeSet<u16>,
    },
}

/// What the EndpointSlices say of the ingress controllers that the settings name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Controllers {
    /// Their endpoints on this node, each with its Service.
    pub local_endpoints: BTreeSet<(ServiceKey, IpAddr)>,
    /// Why connections of a controller are not redirected here, and what to do.
    pub problems: Vec<NodeProblem>,
}

/// The part of the planner's state. It is empty unless controllers are named.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backends {
    controllers: BTreeSet<ServiceKey>,
    allowing_redirects: BTreeSet<ServiceKey>,
    affected: Arc<BackendServices>,
}

/// The Services whose endpoints an event changes.
pub(crate) enum ChangedBackends {
    These(Vec<ServiceKey>),
    All,
}

impl Backends {
    pub(crate) fn new(config: &Config) -> Self {
        Self { controllers: config.ingress_controllers.clone(), ..Self::default() }
    }

    pub(crate) fn affected(&self) -> Arc<BackendServices> {
        Arc::clone(&self.affected)
    }

    pub(crate) fn update_service(
        &mut self,
        key: ServiceKey,
        allows_redirects: bool,
        cluster: &Cluster,
    ) -> Affected {
        if allows_redirects {
            self.allowing_redirects.insert(key.clone());
        } else {
            self.allowing_redirects.remove(&key);
        }
        self.update(ChangedBackends::These(vec![key]), cluster)
    }

    /// Returns what to pass to [`Self::update`] once `event` has been applied to `cluster`.
    pub(crate) fn changed_by(&self, event: &ClusterEvent, cluster: &Cluster) -> ChangedBackends {
        let mut changed = Vec::new();
        match event {
            _ if self.controllers.is_empty() => {}
            ClusterEvent::SuspectNodesChanged(nodes) if nodes != cluster.suspect_nodes() => {
                return ChangedBackends::All;
            }
            ClusterEvent::EndpointSliceUpdated(slice) => {
                changed.push(slice.service.clone());
                changed.extend(cluster.service_of_slice(&slice.key).cloned());
            }
            ClusterEvent::EndpointSliceDeleted(key) => {
                changed.extend(cluster.service_of_slice(key).cloned());
            }
            _ => {}
        }
        ChangedBackends::These(changed)
    }

    pub(crate) fn update(&mut self, changed: ChangedBackends, cluster: &Cluster) -> Affected {
        let keys = match changed {
            ChangedBackends::These(keys) => keys,
            ChangedBackends::All => cluster.services_with_slices().cloned().collect(),
        };
        let mut affected = Affected::Nothing;
        for key in keys {
            if self.controllers.contains(&key) {
                affected = Affected::NODE;
            }
            let service = self.plan_service(&key, cluster).map(Arc::new);
            if self.affected.get(&key) == service.as_ref() {
                continue;
            }
            affected = Affected::NODE;
            let all = Arc::make_mut(&mut self.affected);
            match service {
                Some(service) => all.insert(key, service),
                None => all.remove(&key),
            };
        }
        affected
    }

    fn plan_service(&self, key: &ServiceKey, cluster: &Cluster) -> Option<BackendService> {
        if !cluster.has_endpoint_on(key, cluster.suspect_nodes()) {
            return None;
        }
        let endpoints = || cluster.endpoint_slices(key).flat_map(EndpointSlice::endpoints);
        let all_ports = cluster.endpoint_slices(key).flat_map(|slice| &slice.addresses.ports);
        let tcp_ports = all_ports.filter(|port| port.target.protocol == Protocol::Tcp);
        let (names, ports): (BTreeSet<PortName>, BTreeSet<u16>) =
            tcp_ports.map(|port| (port.name, port.target.port)).unzip();
        // Each lost endpoint gets a rule for each live one.
        let is_suspect = |name: &String| cluster.suspect_nodes().iter().any(|node| node.0 == *name);
        let suspects = endpoints().filter(|endpoint| endpoint.node.is_some_and(is_suspect)).count();
        let rules = suspects.saturating_mul(endpoints().count()).saturating_mul(names.len());
        if !self.allowing_redirects.contains(key) || rules > MAX_RULES_PER_SERVICE {
            let addresses = endpoints().map(|endpoint| endpoint.ip).collect();
            return Some(BackendService::LeftAlone { addresses, ports });
        }
        let mut lists = Vec::new();
        for name in names {
            for family in [Family::V4, Family::V6] {
                lists.push(port_endpoints(key, name, Protocol::Tcp, family, cluster));
            }
        }
        lists.retain(|endpoints| !endpoints.is_empty());
        Some(BackendService::Redirected(lists))
    }

    /// Returns what is known of the controllers.
    pub(crate) fn controllers(&self, state: &State, config: &Config) -> Controllers {
        let mut found = Controllers::default();
        if self.controllers.is_empty() || !state.is_synced() {
            return found;
        }
        if let Some(plugin) = state.network.plugin_beside_nftables() {
            found.problems.push(NodeProblem::with_remedy(
                ProblemKind::LostBackends,
                format!("{plugin} takes the packets of pods before nftables sees them"),
                "give the controller retries instead",
            ));
            return found;
        }
        for key in &self.controllers {
            found.add(key, state, config);
        }
        found
    }
}

impl Controllers {
    fn add(&mut self, key: &ServiceKey, state: &State, config: &Config) {
        let slices = || state.cluster.endpoint_slices(key);
        let endpoints = || slices().flat_map(EndpointSlice::endpoints);
        if endpoints().next().is_none() {
            self.problems.push(NodeProblem::with_remedy(
                ProblemKind::LostBackends,
                format!("the Service {key} does not exist, is headless or has no endpoints"),
                "check its name",
            ));
        }
        // A pod that is not ready still works on the requests that it has.
        let local = endpoints().filter(|endpoint| endpoint.node == Some(&config.node.0));
        let mut is_in_host_network = false;
        for endpoint in local {
            // A rule for that address would also redirect the API server, and every other program of the host.
            if state.network.has_own_address(endpoint.ip) {
                is_in_host_network = true;
            } else {
                self.local_endpoints.insert((key.clone(), endpoint.ip));
            }
        }
        if is_in_host_network {
            let cause = format!(
                "the controller {key} runs in the host's network, where its connections look like those of all other programs"
            );
            let remedy = "run it without hostNetwork";
            self.problems.push(NodeProblem::with_remedy(ProblemKind::LostBackends, cause, remedy));
        }
    }
}
