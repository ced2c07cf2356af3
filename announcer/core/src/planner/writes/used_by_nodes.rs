//! The condition by which a node says that its kubelet has taken a VIP for its address (see `vips_of_nodes`).

use crate::model::state::State;
use crate::planner::admission::vips_of_nodes::vips_of_this_node;
use crate::planner::placement::ClassifiedServices;
use crate::planner::plan::{StatusUpdate, update_of};
use crate::planner::state::Inputs;
use std::collections::BTreeMap;
use types::address::Vip;
use types::kubernetes::ServiceKey;

/// Most entries in the condition. With the longest names, its message then still fits into 32 kB.
const MAX_ENTRIES: usize = 100;

/// Adds what this node has to say in the conditions of Services to `updates`.
///
/// An entry stays after the Node was mended, because in a large cluster the other nodes learn that
/// late. It goes with the address, or when the address turns out to be the node's own.
pub(super) fn add_conditions(
    updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
    classified: &ClassifiedServices<'_>,
    inputs: &Inputs<'_>,
) {
    let Inputs { state, config, .. } = inputs;
    let vips = vips_of_this_node(state, config);
    for (service, admission) in classified.all() {
        let mut entries = service.used_by_nodes().to_vec();
        entries.retain(|(node, vip)| {
            *node != config.node.0 || !state.network.has_own_address(vip.ip())
        });
        for vip in vips.iter().filter(|vip| admission.is_ok() && service.has_in_status(**vip)) {
            let entry = (config.node.0.clone(), *vip);
            if entries.contains(&entry) {
                continue;
            }
            // Nobody else removes the entries of Nodes that are gone.
            if entries.len() >= MAX_ENTRIES {
                entries.retain(|(node, vip)| is_listed_by(node, *vip, state));
            }
            if entries.len() < MAX_ENTRIES {
                entries.push(entry);
            }
        }
        if entries != service.used_by_nodes() {
            update_of(updates, service).conditions_mut(service).used_by_nodes = entries;
        }
    }
}

fn is_listed_by(node: &str, vip: Vip, state: &State) -> bool {
    state.cluster.addresses.nodes_with(vip.ip()).any(|(name, _)| name.0 == node)
}
