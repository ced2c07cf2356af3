//! Service status, warnings and node health that depend on the cloud assignments.

use crate::model::config::Config;
use crate::model::problems::{NodeError, ServiceWarning};
use crate::planner::service_eligibility::EligibleService;
use crate::planner::state::ClusterState;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeHealthByRole, Service};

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
    depends_on_cloud(config) && !eligible.vips().all(is_assigned)
}

/// Returns `true` if the cloud does not assign `vip` for a Service that no node has ever announced. Later, a problem may be
/// one of the API alone, while the address works.
pub(super) fn is_refused(
    vip: Vip,
    service: &Service,
    state: &ClusterState,
    config: &Config,
) -> bool {
    let has_failed = state
        .cloud_assignments()
        .get(&vip)
        .is_some_and(|it| !it.is_assigned && it.problem.is_some());
    has_failed && depends_on_cloud(config) && service.options.vip_host.is_none()
}

const fn depends_on_cloud(config: &Config) -> bool {
    config.cloud && config.bgp.is_none() && config.routing_table.is_none()
}

/// Returns the warning about the first address that this node cannot have assigned.
pub(super) fn warning(
    eligible: &EligibleService<'_>,
    state: &ClusterState,
) -> Option<ServiceWarning> {
    let (vip, problem) = eligible.vips().find_map(|vip| problem_of(vip, state))?;
    Some(ServiceWarning::CloudAssignmentFailed(vip, problem))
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
