//! VIP group of the control-plane address, or outside a cluster one for each VIP. They do not need the Kubernetes API: the
//! address must exist before the first API server starts and after the last one has stopped.

use crate::model::config::{Config, ControlPlaneAddress, ControlPlaneConfig};
use crate::model::hello::{GroupId, GroupName};
use crate::model::interface::{HostAddress, InterfaceName};
use crate::model::peer_vip::{PeerVip, PeerVipState};
use crate::model::problems::NodeError;
use crate::model::state::State;
use crate::model::state::health::{Need, ServerHealth};
use crate::model::vip_groups::{EligibleNodes, VipGroup};
use crate::planner::placement::groups::PlannedGroups;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Access, NodeHealth, Role};
use types::text::short_list;

/// A group as the configuration describes it.
pub(crate) struct ConfiguredGroup<'a> {
    name: GroupName,
    /// `None` until names are resolved.
    pub(crate) addresses: Option<&'a BTreeSet<Vip>>,
    pub(crate) interface: Option<&'a InterfaceName>,
    /// One node at a time has it.
    is_elected: bool,
    /// What serves it on this host works, or the election decides whether a move helps.
    is_usable: bool,
    /// Set outside a cluster.
    peer_vip: Option<PeerVipState>,
}

/// Returns all groups in the order of the configuration; none if the control plane is not announced.
pub(crate) fn configured_groups<'a>(
    state: &'a State,
    config: &'a Config,
) -> Vec<ConfiguredGroup<'a>> {
    let Some(control_plane) = &config.control_plane else { return Vec::new() };
    let whole = || ConfiguredGroup {
        name: group_name(control_plane),
        addresses: state.control_plane.as_ref(),
        interface: control_plane.interface.as_ref(),
        is_elected: control_plane.leader_election,
        is_usable: is_api_server_usable(state),
        peer_vip: None,
    };
    if control_plane.peer_vips.is_empty() {
        return vec![whole()];
    }
    let of_peers = |vip: &'a PeerVip| {
        let peer_vip = peer_vip_state(vip, state, config);
        let group = ConfiguredGroup {
            interface: vip.interface.as_ref().or(control_plane.interface.as_ref()),
            is_usable: peer_vip.health.is_healthy() || peer_vip.needs_member,
            peer_vip: Some(peer_vip),
            ..whole()
        };
        if vip.addresses.is_empty() {
            return group;
        }
        let name = name_by_lowest(control_plane, vip.addresses.iter().map(Vip::to_string));
        ConfiguredGroup { name, addresses: Some(&vip.addresses), ..group }
    };
    control_plane.peer_vips.iter().map(of_peers).collect()
}

fn peer_vip_state(vip: &PeerVip, state: &State, config: &Config) -> PeerVipState {
    let checked = state.peer_vip_health.get(&vip.name);
    let is_healthy =
        checked.is_none_or(|checked| checked.is_healthy) && !state.health.fails_health_check();
    let is_elected = config.control_plane.as_ref().is_some_and(|all| all.leader_election);
    PeerVipState {
        // A cloud has one route to an address, so withdrawing it helps only if another peer is healthy.
        needs_member: !is_healthy && config.routed_by_cloud && config.hellos && is_elected,
        health: if is_healthy { NodeHealth::HEALTHY } else { NodeHealth::DOWN },
        is_failing: checked.is_some_and(|checked| checked.is_failing),
        is_preferred: vip.preferred.as_ref().is_some_and(|peer| peer.id == config.node),
        preempt_delay: vip.preferred.as_ref().map(|peer| peer.delay),
        handover_delay: checked.map(|checked| checked.handover_delay).unwrap_or_default(),
    }
}

/// Adds the groups that have an address.
pub(crate) fn add_vip_groups(vip_groups: &mut PlannedGroups, inputs: &Inputs<'_>) {
    for group in configured_groups(inputs.state, inputs.config) {
        vip_groups.candidate_for.entry(Role::ControlPlane).or_insert_with(|| group.name.clone());
        add_vip_group(vip_groups, group, inputs);
    }
}

/// Returns the DNS names of the control plane, for a message.
fn dns_names(config: &Config) -> String {
    let addresses = config.control_plane.iter().flat_map(|control_plane| &control_plane.addresses);
    short_list(addresses.filter_map(|address| match address {
        ControlPlaneAddress::Dns(name) => Some(name),
        ControlPlaneAddress::Vip(_) => None,
    }))
}

fn add_vip_group(
    vip_groups: &mut PlannedGroups,
    configured: ConfiguredGroup<'_>,
    inputs: &Inputs<'_>,
) {
    let Some(addresses) = configured.addresses else { return };
    let Inputs { all, state, config, resolver } = inputs;
    if config.arp
        && configured.peer_vip.is_none()
        && let Ok(interface) = resolver.control_plane_interface(configured.interface)
    {
        for address in
            addresses.iter().filter_map(|vip| foreign_address(*vip, &interface.name, state))
        {
            vip_groups
                .node_errors
                .insert(NodeError::ForeignControlPlaneAddress(config.node.clone(), address));
        }
    }
    let (own_addresses, vips): (BTreeSet<Vip>, BTreeSet<Vip>) =
        addresses.iter().partition(|vip| is_own_address(**vip, state));
    vip_groups
        .node_errors
        .extend(own_addresses.iter().copied().map(NodeError::ControlPlaneAddressIsLocal));
    if vips.is_empty() {
        if own_addresses.is_empty() {
            vip_groups.node_errors.insert(NodeError::NoControlPlaneAddress(dns_names(config)));
        }
        if !all.features.leases_control_plane_address() {
            return;
        }
    }
    let interface = if config.arp {
        resolver.control_plane_interface(configured.interface)
    } else {
        resolver.election_interface()
    };
    if !configured.is_elected && interface.is_err() {
        // Without an election every node announces the address anyway. The missing interface only means that
        // the Lease records no owner.
        return;
    }
    let Some(interface) = vip_groups.record_interface(interface) else { return };
    if config.arp && configured.peer_vip.is_some() {
        let error = |vip: &Vip| wrong_interface(*vip, &interface, inputs);
        vip_groups.node_errors.extend(vips.iter().filter_map(error));
    }
    // If this node cannot serve the routed address, it lists no node as eligible. So it gives the address up
    // even if it receives no hellos from a successor.
    let nodes = if config.arp || !configured.is_elected || configured.is_usable {
        EligibleNodes::All
    } else {
        EligibleNodes::Only(Arc::new(BTreeMap::new()))
    };
    let group = VipGroup {
        name: configured.name,
        vips,
        nodes,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::ControlPlane,
        routed: !config.arp,
    };
    let id = vip_groups.add(interface.clone(), group);
    vip_groups.control_plane.get_or_insert((interface, id));
    vip_groups.peer_vips.extend(configured.peer_vip.map(|peer_vip| (id, peer_vip)));
}

/// Returns `vip` if another program has configured it permanently on `interface`. It is not removed, because
/// keepalived may still manage it. Those of our other processes have a lifetime.
fn foreign_address(vip: Vip, interface: &InterfaceName, state: &State) -> Option<HostAddress> {
    let on_interface =
        || state.network.other_addresses().iter().filter(|address| address.interface == *interface);
    let found = on_interface().find(|address| address.ip == vip.ip() && address.is_permanent)?;
    // The only address in a subnet is that of the node, which nobody may be told to remove.
    let is_additional = found.is_host_prefix()
        || on_interface().any(|other| other.ip != found.ip && other.subnet() == found.subnet());
    is_additional.then(|| found.clone())
}

/// Returns the problem of a `vip` that is announced on `interface`, if only another interface has its subnet.
fn wrong_interface(vip: Vip, interface: &InterfaceName, inputs: &Inputs<'_>) -> Option<NodeError> {
    let Inputs { state, resolver, .. } = inputs;
    let other = resolver.interface_of_subnet(vip).filter(|other| other.name != *interface)?;
    let is_on_link = state.network.on_link(interface, vip.ip()).is_some();
    (!is_on_link).then(|| NodeError::VipOfOtherInterface {
        vip,
        announced_on: interface.0.clone(),
        belongs_to: other.name.0.clone(),
    })
}

impl ConfiguredGroup<'_> {
    /// Returns `true` if routes for the addresses should lead to this node: it owns them, if there is an election, and what
    /// serves them is healthy, if there is no ARP.
    pub(crate) fn is_served_here(&self, vip_groups: &PlannedGroups, inputs: &Inputs<'_>) -> bool {
        let Inputs { state, config, .. } = inputs;
        let id = GroupId::from(&self.name);
        let is_owned = vip_groups.by_interface.iter().any(|(interface, groups)| {
            groups.contains_key(&id) && state.ownership.owned_group(interface, id).is_some()
        });
        (config.arp || self.is_usable) && (!self.is_elected || is_owned)
    }
}

/// Returns `true` if routes may still be missing because the address, its owner or the health of what serves it is not
/// known yet.
pub(crate) fn routes_incomplete(state: &State, config: &Config) -> bool {
    config.control_plane.as_ref().is_some_and(|control_plane| {
        state.control_plane.is_none()
            || control_plane.leader_election && !state.ownership.is_settled()
            || !config.arp && !configured_groups(state, config).iter().any(|group| group.is_usable)
    })
}

/// Returns `true` if the local API server can serve. An unresponsive one may just be busy, and all may have lost etcd, their
/// credentials or a further port: such a server counts until a better one is known.
fn is_api_server_usable(state: &State) -> bool {
    let is_lost = |need: Need| state.health.access.get(&need) == Some(&Access::Lost);
    let lacks_access = is_lost(Need::Etcd) || is_lost(Need::Credentials) || is_lost(Need::Ports);
    match state.health.server() {
        ServerHealth::Down => false,
        ServerHealth::Healthy | ServerHealth::Slow if !lacks_access => true,
        _ => state.ownership.healthier_nodes(Role::ControlPlane).next().is_none(),
    }
}

/// Returns `true` if `vip` is a regular address of this host.
pub(crate) fn is_own_address(vip: Vip, state: &State) -> bool {
    state.network.has_regular_address(vip.ip())
}

/// Returns the name of the group. It includes the lowest address, because other clusters on the segment use the same
/// Lease name; the order in the configuration does not matter.
#[must_use]
pub fn group_name(config: &ControlPlaneConfig) -> GroupName {
    let addresses = config.addresses.iter().map(|address| match address {
        ControlPlaneAddress::Vip(vip) => vip.to_string(),
        ControlPlaneAddress::Dns(address) => address.clone(),
    });
    name_by_lowest(config, addresses)
}

/// An entry of `vips` has the same group as `vip` with its addresses, so peers can go from one to the other one by one.
fn name_by_lowest(
    config: &ControlPlaneConfig,
    addresses: impl Iterator<Item = String>,
) -> GroupName {
    let suffix = addresses.min().map(|lowest| format!("#{lowest}")).unwrap_or_default();
    GroupName(format!("control-plane:{}{suffix}", config.lease))
}
