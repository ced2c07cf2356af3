//! What is checked for each VIP group that a restarting owner has left to its kernel.

use crate::model::affected::Affected;
use crate::model::config::Config;
use crate::model::heard_members::OwnersByGroup;
use crate::model::hello::GroupId;
use crate::model::interface::InterfaceName;
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use crate::model::vip_groups::{VipGroup, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeName, Protocol, Role, Service, TrafficPolicy};

/// Limit of the groups of Services that are checked for one owner and interface. A sample is enough,
/// because its kernel gives up all addresses there when one is taken.
const MAX_GROUPS_PER_OWNER: usize = 16;
/// Limit of the ports of pods that are tried on one node for one group.
const MAX_TARGETS: usize = 4;

/// The checks of this node.
pub type RestartChecks = BTreeMap<GroupId, RestartCheck>;

/// The check of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestartCheck {
    /// The node whose process restarts.
    pub owner: NodeName,
    /// Where the handshakes go.
    pub targets: Targets,
}

/// Addresses and ports to try. Of each list, one that accepts is enough.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Targets {
    /// What serves the group on the owner: its pods, or its API server.
    pub on_owner: BTreeSet<SocketAddr>,
    /// What would serve it on this node.
    pub on_this_node: BTreeSet<SocketAddr>,
    /// The port on which kube-proxy of the owner answers health checks for the Service.
    pub proxy: BTreeSet<SocketAddr>,
}

/// What the election and the checks have found out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestartCheckEvent {
    /// Complete set of the groups of restarting owners for which this node is next in rank.
    RestartingOwners(OwnersByGroup),
    /// Complete set of those that their owner does not serve any more.
    UnservedGroups(OwnersByGroup),
}

/// The part of the planner's state.
#[derive(Debug, Clone, Default)]
pub(crate) struct RestartCheckState {
    restarting_owners: OwnersByGroup,
    pub(crate) unserved_groups: OwnersByGroup,
}

impl RestartCheckState {
    pub(crate) fn apply(&mut self, event: RestartCheckEvent) -> Affected {
        let (known, new) = match event {
            RestartCheckEvent::RestartingOwners(new) => (&mut self.restarting_owners, new),
            RestartCheckEvent::UnservedGroups(new) => (&mut self.unserved_groups, new),
        };
        Affected::by_replacing(known, new, |_, _| Affected::NODE)
    }

    /// Returns whether an owner restarts. Only then does the address of a pod matter to the plan.
    pub(crate) fn is_checking(&self) -> bool {
        !self.restarting_owners.is_empty()
    }

    /// Returns the checks for those of `groups` whose owner restarts.
    pub(crate) fn plan(
        &self,
        groups: &BTreeMap<InterfaceName, Arc<VipGroups>>,
        state: &State,
        config: &Config,
    ) -> RestartChecks {
        let mut checks = RestartChecks::new();
        let mut counts: BTreeMap<(&NodeName, &InterfaceName), usize> = BTreeMap::new();
        for (id, owner) in &self.restarting_owners {
            let found = groups.iter().find_map(|(name, groups)| Some((name, groups.get(id)?)));
            let Some((interface, group)) = found else { continue };
            let count = counts.entry((owner, interface)).or_default();
            let targets = match group.role {
                Role::ControlPlane => control_plane_targets(group, config),
                Role::Services if *count >= MAX_GROUPS_PER_OWNER => None,
                Role::Services => service_targets(group, owner, state, config),
            };
            if let Some(targets) = targets {
                *count += 1;
                checks.insert(*id, RestartCheck { owner: owner.clone(), targets });
            }
        }
        checks
    }
}

/// The API server is asked as clients ask it. kube-proxy has no rule for this address, so the
/// handshake reaches the owner.
fn control_plane_targets(group: &VipGroup, config: &Config) -> Option<Targets> {
    let port = config.control_plane.as_ref()?.port;
    let on_owner = group.vips.iter().map(|vip| SocketAddr::new(vip.ip(), port)).collect();
    // A server that does not listen there is bound to one address, and refuses on this one, too.
    let on_this_node = BTreeSet::from([SocketAddr::from((Ipv4Addr::LOCALHOST, port))]);
    Some(Targets { on_owner, on_this_node, proxy: BTreeSet::new() })
}

/// The pods are asked directly: kube-proxy of this node would never send a connection for the
/// address of a Service to its owner.
///
/// Only the policy Local is checked. With the policy Cluster the rules in the owner's kernel go on
/// serving, and every other node would choose among the same pods.
fn service_targets(
    group: &VipGroup,
    owner: &NodeName,
    state: &State,
    config: &Config,
) -> Option<Targets> {
    let cluster = &state.cluster;
    // Services with the policy Local have a group of their own, so a large group needs no walk.
    let first_services = group.services.iter().take(MAX_TARGETS);
    for service in first_services.filter_map(|key| cluster.service(key)) {
        if service.traffic_policy != TrafficPolicy::Local {
            continue;
        }
        let on_this_node = pod_ports(service, &config.node, cluster);
        if !on_this_node.is_empty() {
            let on_owner = pod_ports(service, owner, cluster);
            let proxy = health_check_port(service, owner, state);
            return Some(Targets { on_owner, on_this_node, proxy });
        }
    }
    None
}

/// Returns the first TCP ports of the endpoints of `service` on `node`. Those that are not ready
/// count, too, since kube-proxy uses a terminating pod where a node has no other.
fn pod_ports(service: &Service, node: &NodeName, cluster: &Cluster) -> BTreeSet<SocketAddr> {
    let mut ready = Vec::new();
    let mut others = Vec::new();
    for slice in cluster.endpoint_slices(&service.key) {
        let ports = slice.addresses.ports.iter().map(|port| port.target);
        let tcp_ports = ports.filter(|port| port.protocol == Protocol::Tcp);
        for endpoint in slice.endpoints() {
            // Tenants can write EndpointSlices, and must not have a node try its own loopback.
            if endpoint.node != Some(&node.0) || Vip::new(endpoint.ip).is_err() {
                continue;
            }
            let found = if endpoint.is_ready { &mut ready } else { &mut others };
            let room = MAX_TARGETS.saturating_sub(found.len());
            let ports = tcp_ports.clone().take(room);
            found.extend(ports.map(|port| SocketAddr::new(endpoint.ip, port.port)));
        }
    }
    ready.into_iter().chain(others).take(MAX_TARGETS).collect()
}

fn health_check_port(service: &Service, owner: &NodeName, state: &State) -> BTreeSet<SocketAddr> {
    let Some(port) = service.options.dsr.health_check_port else { return BTreeSet::new() };
    let Some(node) = state.cluster.node(owner) else { return BTreeSet::new() };
    state.addresses_of(node).take(MAX_TARGETS).map(|ip| SocketAddr::new(ip, port)).collect()
}
