//! Finds the addresses and pods whose connections a node resets when it shuts down ([`crate::shutdown_resets`]).

use crate::model::bgp_peer::PeerName;
use crate::model::config::Config;
use crate::model::state::State;
use crate::planner::placement::classify_services;
use crate::planner::placement::shared_routes::may_run_announcer;
use crate::planner::plan::Plan;
use crate::planner::routes::sole_vips::is_served_by_any;
use crate::planner::state::Inputs;
use crate::shutdown_resets::ShutdownResets;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::kubernetes::{NodeHealth, NodeName, ServiceKey};

/// Returns them for the last `plan` of a process. It looks at all Services.
pub(crate) fn find(plan: &Plan, inputs: &Inputs<'_>) -> ShutdownResets {
    let Inputs { all, state, config, .. } = inputs;
    let mut resets = ShutdownResets::default();
    if !all.is_node_stopping || !config.services || plan.incomplete {
        return resets;
    }
    // With a wrong node name, the pods of this node would look like those of another.
    if state.cluster.is_unknown_node(&config.node) {
        return resets;
    }
    let others = working_nodes(inputs);
    for eligible in classify_services(state.cluster.services(), inputs).announced {
        let pods = remote_pods(&eligible.service.key, state, config);
        let has_other_candidate = (eligible.candidates.as_ref())
            .is_none_or(|candidates| is_served_by_any(&candidates.nodes, &others));
        if pods.is_empty() || !has_other_candidate || !eligible.announcement().is_announced() {
            continue;
        }
        for vip in eligible.vips() {
            if !plan.routing.sole_vips.contains(&vip)
                && is_served_by_any(eligible.nodes_for(vip), &others)
            {
                resets.addresses.entry(vip).or_default().remote_pods.extend(&pods);
            }
        }
    }
    add_groups(&mut resets, plan, config);
    if !resets.addresses.is_empty() {
        resets.uplinks = uplinks(plan, state, config);
    }
    resets
}

fn add_groups(resets: &mut ShutdownResets, plan: &Plan, config: &Config) {
    for (interface, groups) in &plan.election.vip_groups {
        for (id, group) in groups.iter() {
            for vip in &group.vips {
                let Some(address) = resets.addresses.get_mut(vip) else { continue };
                address.group = Some((interface.clone(), *id));
                address.is_owner_heard = config.hellos && !group.routed;
            }
        }
    }
}

/// Returns the other nodes that can take a client. A cordoned one counts, because it gets the addresses if no other is left.
fn working_nodes<'a>(inputs: &Inputs<'a>) -> BTreeSet<&'a NodeName> {
    let Inputs { state, config, .. } = inputs;
    let cluster = &state.cluster;
    // Nodes may not be readable, or a Node may have been deleted.
    let mut nodes: BTreeSet<&NodeName> = cluster.once_heard_nodes().keys().collect();
    nodes.retain(|name| cluster.is_heard(name));
    for node in cluster.nodes() {
        if node.health < NodeHealth::FAILING && may_run_announcer(&node.name, inputs) {
            nodes.insert(&node.name);
        }
    }
    nodes.remove(&config.node);
    nodes
}

fn remote_pods(service: &ServiceKey, state: &State, config: &Config) -> BTreeSet<IpAddr> {
    let mut pods = BTreeSet::new();
    for endpoint in state.cluster.endpoint_slices(service).flat_map(|slice| slice.endpoints()) {
        let is_here = match endpoint.node {
            Some(node) => *node == config.node.0,
            None => state.network.has_own_address(endpoint.ip),
        };
        if !is_here {
            pods.insert(endpoint.ip);
        }
    }
    pods
}

/// Returns the indexes of the interfaces that have VIP groups, or lead to routers. With a routing table the peers are those of
/// another daemon, and only the interface for Services shows where they are.
fn uplinks(plan: &Plan, state: &State, config: &Config) -> BTreeSet<u32> {
    let network = &state.network;
    let peers: Vec<PeerName> = plan.routing.peers.iter().map(|peer| peer.name.clone()).collect();
    let names = plan.election.vip_groups.keys().chain(&config.services_interface);
    let named = names.filter_map(|name| network.interface(name));
    named.chain(network.interfaces_to_routers(&peers)).map(|interface| interface.index).collect()
}
