//! Readiness of this node, for `/readyz`.

use crate::model::state::State;
use crate::model::state::health::Need;
use crate::model::vip_groups::VipGroups;
use crate::planner::plan::Plan;
use types::kubernetes::Role;

/// Limit of addresses listed in the answer.
const MAX_LISTED_VIPS: usize = 3;

/// Returns the reasons why this node is not ready, as text, or `None` if it is.
///
/// It is ready when the first lists of all watches have arrived, all required interfaces work, the election on each of
/// them has discovered the other nodes, all owned addresses are installed, and the node has what it needs to serve them.
#[must_use]
pub fn not_ready_reason(state: &State, plan: &Plan) -> Option<String> {
    let failed = plan.report.failed_checks.iter().filter(|check| check.is_blocking);
    let mut reasons = Vec::from_iter(not_announcing_reason(state, plan));
    reasons.extend(failed.map(ToString::to_string));
    // The check of the sessions learns the peers from this plan, so its first result comes later.
    let has_session_result = state.health.access.contains_key(&Need::FirstSessions);
    if reasons.is_empty() && !plan.routing.peers.is_empty() && !has_session_result {
        reasons.push("connecting to the BGP peers".to_owned());
    }
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

fn not_announcing_reason(state: &State, plan: &Plan) -> Option<String> {
    let lists: Vec<_> = state.pending_lists().collect();
    if !lists.is_empty() {
        return Some(format!("initial sync not finished: {}", lists.join(", ")));
    }
    if plan.election.candidate_for.contains_key(&Role::ControlPlane)
        && state.control_plane.is_none()
    {
        return Some("resolving the DNS name of the control plane".to_owned());
    }
    let errors =
        plan.report.node_errors.iter().filter(|error| error.is_blocking()).map(ToString::to_string);
    // Groups reached by routes need no election on a segment.
    let needs_election =
        |groups: &VipGroups| groups.is_empty() || groups.values().any(|group| !group.routed);
    let interfaces = plan
        .election
        .vip_groups
        .iter()
        .filter(|(name, groups)| {
            needs_election(groups) && !plan.report.requested_interfaces.contains(name)
        })
        .map(|(interface, _)| interface);
    let unsettled = interfaces.filter(|interface| {
        state.ownership.by_interface.get(*interface).is_none_or(|ownership| !ownership.settled)
    });
    let unsettled = unsettled.map(|interface| format!("still discovering nodes on {interface}"));
    let missing: Vec<_> = errors.chain(unsettled).chain(missing_vips(state, plan)).collect();
    (!missing.is_empty()).then(|| missing.join("; "))
}

/// Returns the owned addresses that are not installed yet, as text; without those that only the request of a Service makes
/// impossible.
fn missing_vips(state: &State, plan: &Plan) -> Option<String> {
    let required = state
        .ownership
        .by_interface
        .iter()
        .filter(|(name, _)| !plan.report.requested_interfaces.contains(name));
    let owned = required.flat_map(|(interface, owned)| {
        let has_ipv6 = state.network.has_ipv6(interface);
        let vips = owned.groups.values().flat_map(move |group| {
            let is_control_plane =
                plan.election.candidate_for.get(&Role::ControlPlane) == Some(&group.name);
            group.vips.iter().filter(move |vip| vip.ip().is_ipv4() || has_ipv6 || is_control_plane)
        });
        vips.map(move |vip| (interface, *vip))
    });
    let mut missing_vips =
        owned.filter(|(interface, vip)| !state.ownership.is_announced(interface, *vip));
    let named: Vec<_> = missing_vips
        .by_ref()
        .take(MAX_LISTED_VIPS)
        .map(|(interface, vip)| format!("{vip} on {interface}"))
        .collect();
    let more = missing_vips.count();
    let names = named.join(", ");
    match (named.is_empty(), more) {
        (true, _) => None,
        (false, 0) => Some(format!("VIPs not configured yet: {names}")),
        (false, more) => Some(format!("VIPs not configured yet: {names}, and {more} more")),
    }
}

#[cfg(test)]
mod tests;
