//! The pool of an address, its candidates, and why other nodes are none.

use crate::model::candidates::{Candidates, Condition};
use crate::model::eligible_service::EligibleService;
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use std::collections::BTreeMap;
use types::node_status::candidates::CandidatesStatus;

/// Returns the entries for all `services`.
pub(crate) fn candidates_statuses(
    services: &[EligibleService<'_>],
    state: &State,
) -> Vec<CandidatesStatus> {
    let mut entries = BTreeMap::new();
    for eligible in services {
        let subnet = eligible.placement.group.0.required_subnet();
        for vip in eligible.vips() {
            let pool = state.cluster.pools.name_of(vip);
            if pool.is_none() && subnet.is_none() {
                continue;
            }
            let new = || status_without_addresses(pool, eligible.candidates.as_deref(), state);
            let entry: &mut CandidatesStatus = entries.entry((pool, subnet)).or_insert_with(new);
            entry.addresses.insert(vip.ip());
        }
    }
    entries.into_values().collect()
}

fn status_without_addresses(
    pool: Option<&str>,
    candidates: Option<&Candidates>,
    state: &State,
) -> CandidatesStatus {
    let mut status =
        CandidatesStatus { pool: pool.map(str::to_owned), ..CandidatesStatus::default() };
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
