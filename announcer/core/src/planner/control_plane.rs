//! VIP group of the control-plane address. It does not need the Kubernetes API: the address must exist before the first
//! API server starts and after the last one has stopped.

use crate::model::config::{Config, ControlPlaneAddress, ControlPlaneConfig};
use crate::model::hello::GroupName;
use crate::model::interface::AddressOwner;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::NodeError;
use crate::model::state::State;
use crate::model::state::health::ServerHealth;
use crate::model::vip_groups::{EligibleNodes, VipGroup};
use crate::planner::features::Features;
use crate::planner::groups::PlannedGroups;
use std::collections::{BTreeMap, BTreeSet};
use types::address::{Family, Vip};
use types::kubernetes::{NodeHealth, Role};

/// Adds the group if the control plane is announced and has an address.
pub(super) fn add_vip_group(
    vip_groups: &mut PlannedGroups,
    features: &Features,
    state: &State,
    config: &Config,
) {
    let Some(control_plane) = &config.control_plane else { return };
    let group_name = group_name(control_plane);
    vip_groups.candidate_for.insert(Role::ControlPlane, group_name.clone());
    let Some(addresses) = state.control_plane.as_ref() else { return };
    let (own_addresses, vips): (BTreeSet<Vip>, BTreeSet<Vip>) =
        addresses.iter().partition(|vip| is_own_address(**vip, state));
    vip_groups
        .node_errors
        .extend(own_addresses.iter().copied().map(NodeError::ControlPlaneAddressIsLocal));
    if vips.is_empty() {
        vip_groups
            .node_errors
            .extend(own_addresses.is_empty().then_some(NodeError::NoControlPlaneAddress));
        if !features.leases_control_plane_address() {
            return;
        }
    }
    let resolver = InterfaceResolver::new(state, config);
    let interface = if config.arp {
        resolver.control_plane_interface(control_plane.interface.as_ref())
    } else {
        resolver.election_interface()
    };
    if !control_plane.leader_election && interface.is_err() {
        // Every node announces it anyway; only the Lease does not record it.
        return;
    }
    let Some(interface) = vip_groups.record_interface(interface) else { return };
    // A node that cannot serve it also makes way for nodes whose hellos it does not receive.
    let nodes = if config.arp || !control_plane.leader_election || is_api_server_usable(state) {
        EligibleNodes::All
    } else {
        EligibleNodes::Only(BTreeMap::new())
    };
    let group = VipGroup {
        name: group_name,
        vips,
        nodes,
        services: BTreeSet::new(),
        role: Role::ControlPlane,
        routed: !config.arp,
    };
    vip_groups.control_plane = Some((interface.clone(), vip_groups.add(interface, group)));
}

/// Returns `true` if routes for the address should lead to this node: it owns the address, if there is an election, and
/// its API server is healthy, if there is no ARP.
pub(super) fn is_served_here(vip_groups: &PlannedGroups, state: &State, config: &Config) -> bool {
    let Some(control_plane) = &config.control_plane else { return false };
    let group = vip_groups.control_plane.as_ref();
    let owned = || {
        group.is_some_and(|(interface, id)| state.ownership.owned_group(interface, *id).is_some())
    };
    (config.arp || is_api_server_usable(state)) && (!control_plane.leader_election || owned())
}

/// Returns `true` if routes may still be missing because the address, its owner or the health of the local API server
/// is not known yet.
pub(super) fn routes_incomplete(state: &State, config: &Config) -> bool {
    config.control_plane.as_ref().is_some_and(|control_plane| {
        state.control_plane.is_none()
            || control_plane.leader_election && !state.ownership.is_settled()
            || !config.arp && !is_api_server_usable(state)
    })
}

/// Returns `true` if the local API server can serve. An unresponsive one may just be busy: it counts until a healthier
/// one is known.
fn is_api_server_usable(state: &State) -> bool {
    match state.health.server() {
        ServerHealth::Healthy | ServerHealth::Slow => true,
        ServerHealth::Unresponsive => {
            state.ownership.healthier_nodes(Role::ControlPlane).next().is_none()
        }
        ServerHealth::Down => false,
    }
}

/// Returns the health of this node for the control plane: that of its API server, if the control plane is announced.
pub(super) const fn health(state: &State, config: &Config) -> NodeHealth {
    if config.control_plane.is_some() {
        state.health.server().node_health()
    } else {
        NodeHealth::HEALTHY
    }
}

/// Returns `true` if `vip` is a regular address of this host. Those have a subnet; VIPs are host addresses.
pub(super) fn is_own_address(vip: Vip, state: &State) -> bool {
    let host_prefix_len = if vip.family() == Family::V4 { 32 } else { 128 };
    let mut matching = state.network.addresses().iter().filter(|address| address.ip == vip.ip());
    matching.any(|address| {
        address.owner == AddressOwner::OtherProgram && address.prefix_len < host_prefix_len
    })
}

/// Returns the name of the group. It includes the lowest address, because other clusters on the segment use the same
/// Lease name; the order in the configuration does not matter.
#[must_use]
pub fn group_name(config: &ControlPlaneConfig) -> GroupName {
    let addresses = config.addresses.iter().map(|address| match address {
        ControlPlaneAddress::Vip(vip) => format!("#{vip}"),
        ControlPlaneAddress::Dns(address) => format!("#{address}"),
    });
    GroupName(format!("control-plane:{}{}", config.lease, addresses.min().unwrap_or_default()))
}
