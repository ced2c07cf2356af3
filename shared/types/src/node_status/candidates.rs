//! The nodes that may announce an address, as the status lists them.

use crate::node_status::{Status, VipGroupStatus};
use crate::text::short_list;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Addresses that have the same pool and the same candidates.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidatesStatus {
    /// The addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// Their named pool.
    pub pool: Option<String>,
    /// The nodes that may announce them, wherever pods are, sorted; `None`: all.
    pub nodes: Option<Vec<String>>,
    /// Those that the pool prefers.
    pub preferred_nodes: Vec<String>,
    /// The other known nodes, by what they lack.
    pub lacking: BTreeMap<String, Vec<String>>,
}

impl CandidatesStatus {
    /// Returns the candidates as a short text.
    #[must_use]
    pub fn nodes_text(&self) -> String {
        let nodes = match &self.nodes {
            None => "all nodes".to_owned(),
            Some(nodes) if nodes.is_empty() => "none".to_owned(),
            Some(nodes) => short_list(nodes),
        };
        if self.preferred_nodes.is_empty() {
            return nodes;
        }
        format!("{nodes} (preferred: {})", short_list(&self.preferred_nodes))
    }

    /// Returns the other nodes and what they lack, as a short text.
    #[must_use]
    pub fn lacking_text(&self) -> String {
        let texts = self
            .lacking
            .iter()
            .map(|(what, nodes)| format!("{}: without {what}", short_list(nodes)));
        texts.collect::<Vec<_>>().join("; ")
    }

    /// Returns whether `node` is a candidate.
    #[must_use]
    pub fn includes(&self, node: &str) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.iter().any(|name| name == node))
    }

    /// Returns what `node` lacks to be a candidate.
    #[must_use]
    pub fn lacked_by(&self, node: &str) -> Option<&str> {
        let (what, _) =
            self.lacking.iter().find(|(_, nodes)| nodes.iter().any(|name| name == node))?;
        Some(what.as_str())
    }
}

impl Status {
    /// Returns whether `group` has candidates, and this node neither is nor hears one. It cannot know the owner then.
    #[must_use]
    pub fn hears_no_candidate(&self, group: &VipGroupStatus) -> bool {
        let Some(first) = group.addresses.first() else { return false };
        let entry = self.candidates.iter().find(|entry| entry.addresses.contains(&first.address));
        let Some(nodes) = entry.and_then(|entry| entry.nodes.as_ref()) else { return false };
        let members = self.members.iter().filter(|member| member.interface == group.interface);
        let mut here = members.map(|member| &member.node).chain([&self.node]);
        !nodes.is_empty() && here.all(|node| nodes.binary_search(node).is_err())
    }
}
