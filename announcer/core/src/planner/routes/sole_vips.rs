//! Finds the addresses of Services that no other node would serve when this process ends. kube-proxy serves them without
//! kube-vip, so withdrawing their routes would only make each update an outage.

use crate::model::announcement::Announcement;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::classify_services;
use crate::planner::placement::shared_routes::may_run_announcer;
use crate::planner::plan::Plan;
use crate::planner::state::Inputs;
use std::collections::BTreeSet;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName, Role};

/// Returns these addresses. It looks at all Services, and is meant for the last plan of a process.
///
/// The control-plane address is never among them: its API server is often stopped together with this process.
pub(crate) fn find(plan: &Plan, inputs: &Inputs<'_>) -> BTreeSet<Vip> {
    let Inputs { state, config, .. } = inputs;
    let mut vips = BTreeSet::new();
    let has_routes = Announcement::all(state, config).iter().any(Announcement::has_routes);
    if !has_routes || !config.services || plan.incomplete {
        return vips;
    }

    // An owner hands over by hellos. Other nodes wait for the Lease, which is released after the routes are withdrawn.
    let mut others: BTreeSet<&NodeName> = state.cluster.once_heard_nodes().keys().collect();
    others.retain(|name| can_replace_this_node(name, plan.election.health.services, inputs));
    for (interface, groups) in &plan.election.vip_groups {
        let mut neighbors = others.clone();
        neighbors.retain(|name| state.cluster.was_heard_on(name, interface));
        for (id, group) in groups.iter() {
            let is_owned = state.ownership.owned_group(interface, *id).is_some();
            if is_owned
                && group.role == Role::Services
                && !is_served_by_any(&group.nodes, &neighbors)
            {
                vips.extend(group.vips.iter().copied());
            }
        }
    }
    vips.retain(|vip| {
        Announcement::resolve(config, state.cluster.pools.of(*vip), false).has_routes()
    });

    // Without an election, nodes of other segments have their routes already.
    for node in state.cluster.nodes() {
        if can_replace_this_node(&node.name, plan.election.health.services, inputs)
            && may_run_announcer(&node.name, inputs)
        {
            others.insert(&node.name);
        }
    }
    let classified = classify_services(state.cluster.services(), inputs);
    for eligible in classified.announced.iter().filter(|eligible| eligible.is_ecmp()) {
        for vip in eligible.own_vips() {
            let nodes = eligible.nodes_for(vip);
            if nodes.may_serve(&config.node) && !is_served_by_any(nodes, &others) {
                vips.insert(vip);
            }
        }
    }
    vips
}

fn can_replace_this_node(name: &NodeName, own_health: NodeHealth, inputs: &Inputs<'_>) -> bool {
    let Inputs { all, state, config, .. } = inputs;
    if *name == config.node || all.features.bgp_sessions.is_missing_only_on(name) {
        return false;
    }
    match state.cluster.node(name) {
        // A less healthy node has withdrawn its routes in favour of this one, or is dead.
        Some(node) => node.health <= own_health,
        // Its Node was deleted, or Nodes may not be read.
        None => state.cluster.is_heard(name),
    }
}

/// Returns whether one of the nodes `others` may serve an address with these `eligible` nodes.
pub(super) fn is_served_by_any(eligible: &EligibleNodes, others: &BTreeSet<&NodeName>) -> bool {
    match eligible {
        EligibleNodes::All | EligibleNodes::Preferred(_) => !others.is_empty(),
        EligibleNodes::Only(nodes) => {
            nodes.keys().any(|node| others.contains(node) && eligible.may_serve(node))
        }
    }
}
