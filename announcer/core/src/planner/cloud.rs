//! Service status, warnings and node health that depend on the cloud assignments.

use crate::config::Config;
use crate::planner::WarningEvent;
use crate::planner::service_eligibility::EligibleService;
use crate::problems::{NodeError, ServiceWarning};
use crate::state::ClusterState;
use std::collections::BTreeMap;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeHealthByRole, ServiceKey};

/// Returns `health`, or the worst one if this node cannot move addresses, so that other nodes are preferred.
pub(super) const fn health(
    health: NodeHealthByRole,
    state: &ClusterState,
    config: &Config,
) -> NodeHealthByRole {
    if !state.is_cloud_api_failing() {
        return health;
    }
    let control_plane =
        if config.control_plane.is_some() { NodeHealth::DOWN } else { health.control_plane };
    NodeHealthByRole { services: NodeHealth::FAILING, control_plane }
}

/// Returns `true` if clients cannot reach the Service yet, because the cloud has not assigned all its VIPs to this node.
pub(super) fn is_awaited(
    eligible: &EligibleService<'_>,
    state: &ClusterState,
    config: &Config,
) -> bool {
    let is_assigned = |vip| state.cloud_assignments().get(&vip).is_some_and(|it| it.is_assigned);
    let has_routes = config.bgp.is_some() || config.routing_table.is_some();
    config.cloud && !has_routes && !eligible.vips().all(is_assigned)
}

/// Adds a warning for each of the `announced` Services with an address that this node cannot have assigned.
pub(super) fn add_warnings(
    warnings: &mut BTreeMap<ServiceKey, WarningEvent>,
    announced: &[EligibleService<'_>],
    state: &ClusterState,
) {
    for eligible in announced {
        if let Some((vip, problem)) = eligible.vips().find_map(|vip| problem_of(vip, state)) {
            let (service, warning) =
                (eligible.service, ServiceWarning::CloudAssignmentFailed(vip, problem));
            warnings
                .insert(service.key.clone(), WarningEvent { uid: service.uid.clone(), warning });
        }
    }
}

/// Returns the problems of control-plane addresses.
pub(super) fn control_plane_errors(state: &ClusterState) -> impl Iterator<Item = NodeError> {
    let problems = state
        .control_plane_addresses()
        .into_iter()
        .flatten()
        .filter_map(|vip| problem_of(*vip, state));
    problems.map(|(vip, problem)| NodeError::CloudAssignmentFailed(vip, problem))
}

fn problem_of(vip: Vip, state: &ClusterState) -> Option<(Vip, String)> {
    Some((vip, state.cloud_assignments().get(&vip)?.problem.clone()?))
}
