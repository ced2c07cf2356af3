//! The part of a plan that the election needs, for each interface that carries VIPs.

use crate::model::forwarding_advert::NodeAddresses;
use crate::model::hello::{CandidateGroups, GroupId};
use crate::model::interface::{AddressOwner, InterfaceName};
use crate::model::interface_input::{
    DesiredState, ForwardingPlan, InterfaceInput, InterfaceInputs, InterfaceState,
};
use crate::model::links::lower_links;
use crate::model::peer_vip::PeerVipState;
use crate::model::state::State;
use crate::planner::plan::Plan;
use crate::planner::state::PlannerState;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use types::kubernetes::Role;

/// Returns the input of the election on each interface.
#[must_use]
pub fn interface_inputs(plan: &Plan, all: &PlannerState) -> InterfaceInputs {
    let state = &all.common;
    let inputs = plan.election.vip_groups.iter().filter_map(|(name, groups)| {
        let interface = state.network.interface(name)?;
        let leased = all.features.leased_vips(state);
        let mut other_macs = state.network.other_macs(interface);
        // A network manager may give the macvlan of a lease a subnet. Its hardware address still moves between nodes.
        for (_, mac) in &leased {
            other_macs.remove(mac);
        }
        let ip = source_ipv4(state, name);
        let routable_ipv6 = stable_ipv6(state, name).find(|ip| !ip.is_unicast_link_local());
        let mut gateways = state.network.gateways(name);
        gateways.extend(plan.election.pool_gateways.get(name).into_iter().flatten());
        let interface_state = InterfaceState {
            carrier: interface.carrier && interface.mac.is_some(),
            mac: interface.mac,
            gateways,
            nodes: state.nodes_in_subnets_of(name),
            leased,
            ping_sources: NodeAddresses { v4: ip, v6: routable_ipv6 },
            lower: lower_links(state.network.links(), interface.index),
            other_macs,
        };
        let mut desired = DesiredState {
            groups: Arc::clone(groups),
            incomplete: plan.incomplete,
            health: plan.election.health,
            unhealthy_nodes: plan.election.unhealthy_nodes.clone(),
            drain_targets: plan.election.drain_targets.clone(),
            is_cordoned: plan.election.is_cordoned,
            occupied_vips: Arc::clone(&plan.election.occupied_vips),
            node_names: Arc::clone(&state.cluster.addresses.node_names),
            candidate_groups: candidate_groups(plan),
            peer_vips: BTreeMap::new(),
            unserved_groups: plan.election.unserved_groups.clone(),
            kept_groups: plan.routing.restart_routes.groups.keys().copied().collect(),
            is_single_node: plan.election.is_only_node,
            shutting_down: state.shutting_down,
            is_node_stopping: all.is_node_stopping,
        };
        add_peer_vips(&mut desired, plan);
        let forwarding = ForwardingPlan {
            interface_index: interface.index,
            addresses: NodeAddresses { v4: ip, v6: next_hop_ipv6(state, name) },
            default_group: desired.candidate_groups.services.filter(|_| !plan.incomplete),
            groups: Arc::clone(groups),
            traffic_rules: Arc::clone(&plan.kernel.traffic_rules),
        };
        Some((
            name.clone(),
            InterfaceInput {
                index: interface.index,
                // Switches that check source addresses would drop hellos from any other.
                ip: state.network.missing_ipv4(name).or(ip),
                state: interface_state,
                desired,
                forwarding,
            },
        ))
    });
    inputs.collect()
}

/// The groups that this process is a candidate for, as sent in hellos.
fn candidate_groups(plan: &Plan) -> CandidateGroups {
    let of = |role| plan.election.candidate_for.get(&role).map(GroupId::from);
    CandidateGroups { services: of(Role::Services), control_plane: of(Role::ControlPlane) }
}

/// Adds the VIPs of peers that are on the interface. The first stands for all where a hello has room for one group only.
fn add_peer_vips(desired: &mut DesiredState, plan: &Plan) {
    for (id, vip) in
        plan.election.peer_vips.iter().filter(|(id, _)| desired.groups.contains_key(id))
    {
        let health = vip.health.max(plan.election.health.control_plane);
        if desired.peer_vips.is_empty() {
            (desired.candidate_groups.control_plane, desired.health.control_plane) =
                (Some(*id), health);
        }
        desired.peer_vips.insert(*id, PeerVipState { health, ..*vip });
    }
}

/// An address of this node on `interface`, used as source address of hellos. A host prefix may be a virtual address of another
/// program, which moves: fabrics that learn addresses from packets would see it on two nodes.
fn source_ipv4(state: &State, interface: &InterfaceName) -> Option<Ipv4Addr> {
    let host_addresses = state.network.other_addresses().iter().filter(|address| {
        address.interface == *interface && address.owner != AddressOwner::ThisProgram
    });
    let ipv4 = host_addresses.filter_map(|address| match address.ip {
        IpAddr::V4(ip) => Some((address.is_host_prefix(), ip)),
        IpAddr::V6(_) => None,
    });
    ipv4.min().map(|(_, ip)| ip)
}

/// An address by which neighbors on `interface` reach this node. The link-local one is preferred: it needs no common subnet.
fn next_hop_ipv6(state: &State, interface: &InterfaceName) -> Option<Ipv6Addr> {
    stable_ipv6(state, interface).min_by_key(|ip| !ip.is_unicast_link_local())
}

fn stable_ipv6(state: &State, interface: &InterfaceName) -> impl Iterator<Item = Ipv6Addr> {
    let stable = state.network.other_addresses().iter().filter(move |address| {
        !address.is_host_prefix() && !address.is_temporary && address.interface == *interface
    });
    stable.filter_map(|address| if let IpAddr::V6(ip) = address.ip { Some(ip) } else { None })
}
