//! Which nodes may announce an address, wherever its pods are: those that its pool selects, and that are in its subnet.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::interface::InterfaceName;
use crate::model::state::State;
use crate::model::subnets::SubnetScope;
use crate::model::vip_groups::EligibleNodes;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use types::kubernetes::{NodeHealth, NodeName};
use types::labels::{Labels, Selector};
use types::placement::Placement;

/// The candidates for the addresses of one pool and subnet.
#[derive(Debug, PartialEq, Eq)]
pub struct Candidates {
    /// What a candidate has to meet, each with the nodes that do.
    pub(crate) conditions: Vec<(Condition, BTreeSet<NodeName>)>,
    /// The nodes that meet all conditions.
    pub nodes: Arc<EligibleNodes>,
    /// Those of them that `preferred-nodes` selects.
    pub preferred: Arc<BTreeSet<NodeName>>,
}

/// What a candidate has to meet.
#[derive(Debug, PartialEq, Eq)]
pub enum Condition {
    /// The `nodes` of the pool with this name select it.
    PoolNodes(String, Vec<Selector>),
    /// The `nodes` of a BGP peer of that pool select it.
    PeerNodes(String, Vec<Selector>),
    /// It has this subnet.
    Subnet(IpNet),
}

/// What a node has or lacks, such as "an address in 192.0.2.0/24 on the announcing interface".
impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let any_of = |selectors: &[Selector]| {
            selectors.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ")
        };
        match self {
            Self::PoolNodes(pool, selectors) => {
                write!(f, "the labels for the pool {pool} ({})", any_of(selectors))
            }
            Self::PeerNodes(pool, selectors) => {
                write!(f, "the labels for a BGP peer of the pool {pool} ({})", any_of(selectors))
            }
            Self::Subnet(subnet) => write!(f, "an address in {subnet} on the announcing interface"),
        }
    }
}

impl Candidates {
    /// Finds the candidates for addresses with this `announcement`, that need a `subnet`. This node would
    /// announce them on `interface`.
    pub fn new(
        announcement: &Announcement,
        subnet: Option<(IpNet, &SubnetScope)>,
        interface: Option<&InterfaceName>,
        state: &State,
        config: &Config,
    ) -> Self {
        let mut conditions = Vec::new();
        let mut preferred = BTreeSet::new();
        if let Some(pool) = &announcement.pool {
            let placement = Placement { pool: Some(pool), by_settings: config.modes() };
            let selectors = placement.node_selectors();
            if !selectors.is_empty() {
                let nodes = selected_nodes(selectors, state, config);
                conditions
                    .push((Condition::PoolNodes(pool.name.clone(), selectors.to_vec()), nodes));
            }
            let selectors = selectors_of_peers(placement, state);
            if !selectors.is_empty() {
                let nodes = selected_nodes(&selectors, state, config);
                conditions.push((Condition::PeerNodes(pool.name.clone(), selectors), nodes));
            }
            if !state.cluster.awaits_node_labels() {
                preferred = selected_nodes(&pool.announcement.preferred_nodes, state, config);
            }
        }
        if let Some((subnet, scope)) = subnet
            && let Some(nodes) = nodes_in_subnet(subnet, scope, interface, state, config)
        {
            conditions.push((Condition::Subnet(subnet), nodes));
        }
        let mut nodes = EligibleNodes::All;
        for (_, allowed) in &conditions {
            nodes = intersection(&nodes, allowed);
        }
        preferred.retain(|node| nodes.health_of(node).is_some());
        Self { conditions, nodes: Arc::new(nodes), preferred: Arc::new(preferred) }
    }

    /// Returns whether `node` is a candidate.
    pub fn contains(&self, node: &NodeName) -> bool {
        self.nodes.health_of(node).is_some()
    }

    /// Returns whether a candidate needs a subnet. It does not if kube-vip is gone from that subnet.
    pub fn need_subnet(&self) -> bool {
        self.conditions.iter().any(|(condition, _)| matches!(condition, Condition::Subnet(_)))
    }

    /// Returns those of `nodes` that are candidates.
    pub fn restrict(&self, mut nodes: EligibleNodes) -> EligibleNodes {
        if nodes == EligibleNodes::All {
            return EligibleNodes::clone(&self.nodes);
        }
        for (_, allowed) in &self.conditions {
            nodes = intersection(&nodes, allowed);
        }
        nodes
    }

    /// Returns the nodes that the `nodes` of the pool select; `None` if it has no such field.
    pub fn selected_by_pool(&self) -> Option<&BTreeSet<NodeName>> {
        let mut conditions = self.conditions.iter();
        let (_, nodes) =
            conditions.find(|(condition, _)| matches!(condition, Condition::PoolNodes(..)))?;
        Some(nodes)
    }

    /// Returns what a candidate has, for a message.
    pub fn describe(&self) -> String {
        let texts: Vec<_> =
            self.conditions.iter().map(|(condition, _)| condition.to_string()).collect();
        texts.join(" and ")
    }

    /// Returns the first condition that `node` does not meet.
    pub fn unmet_condition(&self, node: &NodeName) -> Option<&Condition> {
        let (condition, _) = self.conditions.iter().find(|(_, nodes)| !nodes.contains(node))?;
        Some(condition)
    }
}

/// Returns those of `nodes` that are `allowed`, with the health that they have there.
fn intersection(nodes: &EligibleNodes, allowed: &BTreeSet<NodeName>) -> EligibleNodes {
    // Iterate over the smaller set: few nodes have pods of a Service, but a pool may select thousands.
    if let EligibleNodes::Only(nodes) = nodes {
        let mut nodes = BTreeMap::clone(nodes);
        nodes.retain(|node, _| allowed.contains(node));
        return EligibleNodes::Only(Arc::new(nodes));
    }
    let mut both: BTreeMap<NodeName, NodeHealth> = BTreeMap::new();
    for node in allowed {
        if let Some(health) = nodes.health_of(node) {
            both.insert(node.clone(), health);
        }
    }
    EligibleNodes::Only(Arc::new(both))
}

fn selected_nodes(selectors: &[Selector], state: &State, config: &Config) -> BTreeSet<NodeName> {
    let cluster = &state.cluster;
    if !cluster.awaits_node_labels() {
        let selected = cluster.nodes().filter(|node| any_matches(selectors, &node.labels));
        return selected.map(|node| node.name.clone()).collect();
    }
    // Each node knows its own labels. Until those of the others arrive, their claims are believed.
    let mut nodes: BTreeSet<NodeName> = cluster.once_heard_nodes().keys().cloned().collect();
    if selects_this_node(selectors, state, config) == Some(true) {
        nodes.insert(config.node.clone());
    }
    nodes
}

/// Returns the selectors of the nodes with a BGP session for a pool that has no other way to be reached; none if any node will do.
/// A node must not withdraw its route in favour of one without a session.
fn selectors_of_peers(placement: Placement<'_>, state: &State) -> Vec<Selector> {
    let mut selectors = Vec::new();
    for peer in placement.required_peers(&state.cluster.pools).unwrap_or_default() {
        if peer.nodes.is_empty() {
            return Vec::new();
        }
        selectors.extend(peer.nodes.iter().cloned());
    }
    selectors
}

/// Returns the nodes that have `subnet`; `None` if kube-vip runs on none of them any more, so that any node may try.
fn nodes_in_subnet(
    subnet: IpNet,
    scope: &SubnetScope,
    interface: Option<&InterfaceName>,
    state: &State,
    config: &Config,
) -> Option<BTreeSet<NodeName>> {
    let cluster = &state.cluster;
    let once_heard = cluster.once_heard_nodes();
    let nodes = cluster.subnets.nodes_in(subnet, scope);
    let is_on_this_segment = nodes.iter().any(|node| is_neighbor(node, interface, state));
    let are_all_silent = nodes.iter().all(|node| {
        if **node == config.node || cluster.is_heard(node) {
            return false;
        }
        // The Lease of a removed node can outlast its Node, and must not delay a failover.
        is_neighbor(node, interface, state) || (is_on_this_segment && cluster.is_unknown_node(node))
    });
    if are_all_silent || !cluster.subnets.is_live(subnet, scope) {
        return None;
    }
    // A neighbor that has not published its subnets yet takes itself for a candidate.
    let unknown = once_heard.keys().filter(|node| !cluster.subnets.has_published(node));
    Some(nodes.into_iter().chain(unknown).cloned().collect())
}

/// Returns whether `node` was heard on `interface`, on which this node would announce an address.
///
/// On this segment, hellos show a stopped process sooner than its Lease does. Silence on another network does not: that may be
/// one cable, or a pool that was removed.
pub fn is_neighbor(node: &NodeName, interface: Option<&InterfaceName>, state: &State) -> bool {
    match interface {
        Some(name) => state.cluster.was_heard_on(node, name),
        // This node can take nothing, and must not report the address as unannounced when another one has taken it.
        None => state.cluster.once_heard_nodes().contains_key(node),
    }
}

/// Returns whether the `nodes` of a pool or peer include this node; `None` while its Node is unknown. No selectors mean all nodes.
#[must_use]
pub fn selects_this_node(selectors: &[Selector], state: &State, config: &Config) -> Option<bool> {
    if selectors.is_empty() {
        return Some(true);
    }
    let node = state.cluster.node(&config.node)?;
    Some(any_matches(selectors, &node.labels))
}

fn any_matches(selectors: &[Selector], labels: &Labels) -> bool {
    selectors.iter().any(|selector| selector.matches(labels))
}
