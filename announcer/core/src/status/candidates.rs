//! The pool of an address, its candidates, and why other nodes are none.

use crate::model::candidates::{Candidates, Condition};
use crate::model::eligible_service::EligibleService;
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::status::{Status, VipGroupStatus};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::text::short_list;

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
    /// Returns the entries for all `services`.
    pub(crate) fn all(services: &[EligibleService<'_>], state: &State) -> Vec<Self> {
        let mut entries = BTreeMap::new();
        for eligible in services {
            let subnet = eligible.placement.group.0.required_subnet();
            for vip in eligible.vips() {
                let pool = state.cluster.pools.name_of(vip);
                if pool.is_none() && subnet.is_none() {
                    continue;
                }
                let new = || Self::new(pool, eligible.candidates.as_deref(), state);
                let entry: &mut Self = entries.entry((pool, subnet)).or_insert_with(new);
                entry.addresses.insert(vip.ip());
            }
        }
        entries.into_values().collect()
    }

    fn new(pool: Option<&str>, candidates: Option<&Candidates>, state: &State) -> Self {
        let mut status = Self { pool: pool.map(str::to_owned), ..Self::default() };
        let Some(candidates) = candidates else { return status };
        if let EligibleNodes::Only(nodes) = &*candidates.nodes {
            status.nodes = Some(nodes.keys().map(ToString::to_string).collect());
        }
        status.preferred_nodes = candidates.preferred.iter().map(ToString::to_string).collect();
        for node in state.cluster.nodes() {
            let Some(condition) = candidates.unmet_condition(&node.name) else { continue };
            let is_unknown = matches!(condition, Condition::Subnet(_))
                && !state.cluster.subnets.has_published(&node.name);
            let lacks = if is_unknown {
                "a kube-vip that publishes its subnets".to_owned()
            } else {
                condition.to_string()
            };
            status.lacking.entry(lacks).or_default().push(node.name.0.clone());
        }
        status
    }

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
    pub(crate) fn includes(&self, node: &str) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.iter().any(|name| name == node))
    }

    /// Returns what `node` lacks to be a candidate.
    pub(crate) fn lacked_by(&self, node: &str) -> Option<&str> {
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
