//! What the hellos of other members say, for those who read and write Leases or check an owner.

use crate::model::hello::GroupId;
use crate::model::interface::InterfaceName;
use std::collections::{BTreeMap, BTreeSet};
use types::address::MacAddress;
use types::kubernetes::NodeName;

/// Other nodes, each with the interfaces of this node on which its hellos arrive.
pub type HeardNodes = BTreeMap<NodeName, BTreeSet<InterfaceName>>;

/// VIP groups, each with the node that owns it.
pub type OwnersByGroup = BTreeMap<GroupId, NodeName>;

/// What the hellos of other members say.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct HeardMembers {
    /// Groups named by a Lease whose owner is heard.
    pub owned_groups: BTreeSet<GroupId>,
    /// Groups for all Services that members are candidates for. One other than ours belongs to another cluster, or to a
    /// node that identifies this one differently.
    pub service_candidates: BTreeSet<GroupId>,
    /// Nodes of live members that announce the Services of this cluster.
    pub nodes: BTreeSet<NodeName>,
    /// Those of them whose process is not shutting down.
    pub running_nodes: BTreeSet<NodeName>,
    /// Those of them whose access to the API and to BGP peers is confirmed.
    pub confirmed_nodes: BTreeSet<NodeName>,
    /// Those of them that reach the API, and lack a BGP session that they need.
    pub nodes_without_session: BTreeSet<NodeName>,
    /// The hardware addresses of `nodes`.
    pub node_macs: BTreeSet<MacAddress>,
    /// Where `nodes` are heard. [`Self::merge`] sets it, because an election does not know the name of its interface.
    pub interfaces_by_node: HeardNodes,
    /// Enough members are heard that hellos decide about every group, whichever node fails.
    pub has_witnesses: bool,
    /// Number of times that a host without hellos answered for an address of ours: it may be a legacy kube-vip node.
    pub address_conflicts: u64,
    /// Groups that a restarting, paused or killed owner has left to its kernel, and for which this node is next in
    /// rank.
    pub restarting_owners: OwnersByGroup,
    /// Nodes of whose hellos many have been lost for a while.
    pub lossy_nodes: BTreeSet<NodeName>,
}

impl HeardMembers {
    /// Combines what is heard on several interfaces.
    #[must_use]
    pub fn merge<'a>(interfaces: impl IntoIterator<Item = (&'a InterfaceName, &'a Self)>) -> Self {
        let mut merged = Self::default();
        let mut has_witnesses = None;
        for (interface, heard) in interfaces {
            for node in &heard.nodes {
                merged
                    .interfaces_by_node
                    .entry(node.clone())
                    .or_default()
                    .insert(interface.clone());
            }
            merged.owned_groups.extend(&heard.owned_groups);
            merged.service_candidates.extend(&heard.service_candidates);
            merged.nodes.extend(heard.nodes.iter().cloned());
            merged.node_macs.extend(&heard.node_macs);
            merged.running_nodes.extend(heard.running_nodes.iter().cloned());
            merged.confirmed_nodes.extend(heard.confirmed_nodes.iter().cloned());
            merged.nodes_without_session.extend(heard.nodes_without_session.iter().cloned());
            merged.restarting_owners.extend(heard.restarting_owners.clone());
            merged.address_conflicts += heard.address_conflicts;
            merged.lossy_nodes.extend(heard.lossy_nodes.iter().cloned());
            has_witnesses = Some(has_witnesses.unwrap_or(true) && heard.has_witnesses);
        }
        merged.has_witnesses = has_witnesses.unwrap_or(false);
        merged
    }
}
