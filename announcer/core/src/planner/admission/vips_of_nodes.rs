//! VIPs that a kubelet has taken for the address of its Node. The Service keeps such an address:
//! if it were withdrawn, the kubelet would choose another one, and then the VIP again.
//!
//! Only the node itself can tell such a VIP from its real address. It says so in a condition of the
//! Service, which tenants cannot write, and which outlasts restarts and failovers.
//!
//! ```text
//!   a Node lists a VIP --> the others wait --+--> its kube-vip writes the condition: the VIP stays
//!                                            +--> it does not: the Service loses the address
//! ```

use crate::model::config::Config;
use crate::model::problems::NodeError;
use crate::model::reserved_addresses::{NodeAddress, NodeAddressKind, NodeAddresses};
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeName, Service};
use types::state_machine::Time;

/// Time that a node has to write the condition.
const WAIT_FOR_NODE: Duration = Duration::from_secs(10);

/// Returns whether `vip` of `service` is no address of `node`, although its Node says so.
pub(super) fn is_only_a_vip(
    vip: Vip,
    service: &Service,
    node: &NodeName,
    inputs: &Inputs<'_>,
) -> bool {
    let Inputs { state, config, .. } = inputs;
    // Other controllers write the real addresses of nodes into a status.
    if !config.update_status {
        return false;
    }
    if *node == config.node {
        return !state.network.has_own_address(vip.ip());
    }
    service.used_by_nodes().contains(&(node.0.clone(), vip))
        || state.cluster.addresses.is_awaited(node, vip.ip())
}

/// Returns the VIPs by which the cluster tries to reach this node.
pub(crate) fn vips_of_this_node(state: &State, config: &Config) -> Vec<Vip> {
    let Some(node) = state.cluster.node(&config.node) else { return Vec::new() };
    let mut vips = Vec::new();
    for ip in node.primary_addresses() {
        if state.is_vip(ip) && !state.network.has_own_address(ip) {
            vips.extend(Vip::new(ip));
        }
    }
    vips
}

/// Returns a problem for each VIP that this Node has as its address.
pub(crate) fn node_errors(state: &State, config: &Config) -> impl Iterator<Item = NodeError> {
    vips_of_this_node(state, config).into_iter().map(NodeError::VipIsNodeAddress)
}

/// The Nodes that have begun to list a VIP, and until when they are waited for.
#[derive(Debug, Default)]
pub(crate) struct AwaitedNodes {
    until: BTreeMap<NodeAddress, Time>,
}

impl AwaitedNodes {
    /// Compares the `new` addresses of Nodes with those of `cluster`. Returns whether one more is awaited.
    pub(crate) fn observe(&mut self, new: &NodeAddresses, cluster: &Cluster, now: Time) -> bool {
        let Some(known) = cluster.addresses.nodes() else { return false };
        let mut has_more = false;
        for (listed, kind) in new {
            let (ip, node) = listed;
            if *kind != NodeAddressKind::Primary
                || !cluster.is_in_a_status(*ip)
                || known.get(listed) == Some(kind)
            {
                continue;
            }
            // A node that joins had no VIP before, so the address is its own.
            if known.keys().any(|(_, known_node)| known_node == node) {
                self.until.insert(listed.clone(), now + WAIT_FOR_NODE);
                has_more = true;
            }
        }
        has_more
    }

    /// Forgets those whose time is over. Returns whether there were any.
    pub(crate) fn expire(&mut self, now: Time) -> bool {
        let count = self.until.len();
        self.until.retain(|_, until| now < *until);
        self.until.len() < count
    }

    pub(crate) fn all(&self) -> BTreeSet<NodeAddress> {
        self.until.keys().cloned().collect()
    }

    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.until.values().min().copied()
    }
}
