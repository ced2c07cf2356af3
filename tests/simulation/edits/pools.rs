//! The administrator of the walk: two named pools over the static addresses of the first network, the labels of the Nodes, and the
//! next edit of them.

use crate::dhcp::server::address;
use crate::edits::NODES;
use crate::edits::invariants::Observation;
use crate::edits::node::{node_name, node_object};
use crate::edits::user::{User, one_of};
use crate::rng::Rng;
use announcer_core::model::state::cluster::ClusterEvent;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;
use types::labels::Labels;

/// Last bytes of the addresses of each pool. Services share the address 60.
const ADDRESSES: [[u8; 2]; 2] = [[50, 51], [52, 60]];
const LABELS: [&str; 2] = ["edge", "fast"];

/// Where and how a pool is announced. A selector is the name of one label.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PoolFields {
    announce: Option<&'static str>,
    nodes: Option<&'static str>,
    preferred_nodes: Option<&'static str>,
    interface: Option<&'static str>,
    has_gateway: bool,
}

impl PoolFields {
    fn random(rng: &mut Rng) -> Self {
        let [edge, fast] = LABELS.map(Some);
        Self {
            announce: one_of(rng, &[None, None, None, Some("layer2"), Some("none")]),
            nodes: one_of(rng, &[None, edge, fast]),
            preferred_nodes: one_of(rng, &[None, None, edge, fast]),
            interface: one_of(rng, &[None, None, Some("eth0"), Some("auto")]),
            has_gateway: rng.one_in(3),
        }
    }

    fn to_yaml(self, addresses: [IpAddr; 2]) -> String {
        let [first, second] = addresses;
        let mut lines = vec![format!("addresses: {first}/32, {second}/32")];
        if self.has_gateway && self.announce != Some("none") {
            lines.push(format!("gateway: {}/24", address(0, Family::V4, 1)));
        }
        lines.extend(self.announce.map(|mode| format!("announce: {mode}")));
        lines.extend(self.nodes.map(|label| format!("nodes: [{label}=true]")));
        lines.extend(self.preferred_nodes.map(|label| format!("preferred-nodes: [{label}=true]")));
        lines.extend(self.interface.map(|name| format!("interface: {name}")));
        lines.join("\n")
    }
}

/// One step of the administrator.
#[derive(Debug, Clone, Copy)]
pub(super) enum PoolEdit {
    Set(usize, PoolFields),
    Remove(usize),
    /// The Node gets the label, or loses it.
    ToggleLabel(usize, &'static str),
    /// All pools get addresses that no Service has, or their own again.
    ToggleRenumbered,
}

impl PoolEdit {
    /// Returns the edits that create both pools, and give each label to a node with pods.
    pub(super) fn first(rng: &mut Rng) -> [Self; 4] {
        [
            Self::ToggleLabel(1, LABELS[0]),
            Self::ToggleLabel(2, LABELS[1]),
            Self::Set(0, PoolFields::random(rng)),
            Self::Set(1, PoolFields::random(rng)),
        ]
    }

    pub(super) fn random(rng: &mut Rng) -> Self {
        let pool = rng.between(0, ADDRESSES.len() - 1);
        match rng.between(0, 7) {
            0 => Self::Remove(pool),
            1..=3 => Self::Set(pool, PoolFields::random(rng)),
            _ => Self::ToggleLabel(rng.between(0, NODES - 1), one_of(rng, &LABELS)),
        }
    }
}

pub(super) fn addresses_of(pool: usize) -> [IpAddr; 2] {
    ADDRESSES[pool].map(|number| address(0, Family::V4, number))
}

/// All that the administrator has asked for.
#[derive(Debug, Default)]
pub(super) struct Administrator {
    pools: BTreeMap<usize, PoolFields>,
    labels: [BTreeSet<&'static str>; NODES],
    is_renumbered: bool,
}

impl Administrator {
    /// Returns what watches show of `edit`.
    pub(super) fn apply(&mut self, edit: PoolEdit) -> ClusterEvent {
        match edit {
            PoolEdit::Set(pool, fields) => {
                self.pools.insert(pool, fields);
                self.config_map()
            }
            PoolEdit::Remove(pool) => {
                self.pools.remove(&pool);
                self.config_map()
            }
            PoolEdit::ToggleLabel(node, label) => {
                if !self.labels[node].remove(label) {
                    self.labels[node].insert(label);
                }
                self.node(node)
            }
            PoolEdit::ToggleRenumbered => {
                self.is_renumbered = !self.is_renumbered;
                self.config_map()
            }
        }
    }

    /// Returns the initial lists.
    pub(super) fn list(&self) -> Vec<ClusterEvent> {
        (0..NODES).map(|node| self.node(node)).chain([self.config_map()]).collect()
    }

    fn config_map(&self) -> ClusterEvent {
        let mut data = BTreeMap::new();
        for (pool, fields) in &self.pools {
            let mut addresses = addresses_of(*pool);
            if self.is_renumbered {
                addresses = ADDRESSES[*pool].map(|number| address(0, Family::V4, number + 20));
            }
            data.insert(format!("pool-p{pool}"), fields.to_yaml(addresses));
        }
        ClusterEvent::PoolsChanged(Some(data))
    }

    fn node(&self, node: usize) -> ClusterEvent {
        let labels = Labels::of_node(self.labels[node].iter().map(|label| (*label, "true")));
        ClusterEvent::NodeUpdated(node_object(node, labels))
    }

    /// Returns the addresses that `edit` may move.
    pub(super) fn concerned_by(&self, edit: PoolEdit) -> Vec<IpAddr> {
        match edit {
            PoolEdit::Set(pool, _) | PoolEdit::Remove(pool) => addresses_of(pool).to_vec(),
            PoolEdit::ToggleRenumbered => Vec::new(),
            // The model of the election moves nothing to a preferred node.
            PoolEdit::ToggleLabel(_, label) => {
                let selecting = self.pools.iter().filter(|(_, fields)| fields.nodes == Some(label));
                selecting.flat_map(|(pool, _)| addresses_of(*pool)).collect()
            }
        }
    }

    fn candidates(&self, fields: PoolFields) -> Vec<String> {
        if fields.announce == Some("none") {
            return Vec::new();
        }
        let is_selected =
            |node: &usize| fields.nodes.is_none_or(|label| self.labels[*node].contains(label));
        (0..NODES).filter(is_selected).map(|node| node_name(node).0).collect()
    }

    /// Returns the pools with a Service that no node may announce.
    pub(super) fn blocked_pools(&self, user: &User) -> Vec<usize> {
        self.pools.keys().copied().filter(|pool| self.is_blocked(*pool, user)).collect()
    }

    fn is_blocked(&self, pool: usize, user: &User) -> bool {
        for (name, manifest) in &user.manifests {
            if !manifest.addresses().iter().any(|ip| addresses_of(pool).contains(ip)) {
                continue;
            }
            let mut nodes = self.candidates(self.pools[&pool]);
            // Without pods it is not announced, whatever its pool says.
            if manifest.is_local && !user.pods[name].is_empty() {
                nodes.retain(|node| user.pods[name].contains(node));
            }
            if nodes.is_empty() {
                return true;
            }
        }
        false
    }

    /// Returns the edit that lets all nodes announce `pool`.
    pub(super) fn unblock(&self, pool: usize) -> PoolEdit {
        PoolEdit::Set(pool, PoolFields { announce: None, nodes: None, ..self.pools[&pool] })
    }

    /// Checks that only the candidates of a pool have its addresses, and that no Service names a node
    /// without its address.
    pub(super) fn check(&self, seen: &Observation) -> Result<(), String> {
        for (name, observed) in &seen.services {
            let Some(named) = &observed.service.options.vip_host else { continue };
            let mut holders = seen.addresses.iter();
            if !holders.any(|(vip, node, _)| node == named && observed.service.has_in_status(*vip))
            {
                return Err(format!(
                    "Service {name} names {named}, which has none of its addresses"
                ));
            }
        }
        for (pool, fields) in &self.pools {
            let candidates = self.candidates(*fields);
            for (vip, node, _) in &seen.addresses {
                if addresses_of(*pool).contains(&vip.ip()) && !candidates.contains(node) {
                    return Err(format!("{node} has {vip}, whose pool allows {candidates:?}"));
                }
            }
        }
        Ok(())
    }
}
