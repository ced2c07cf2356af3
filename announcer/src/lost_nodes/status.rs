//! Lost nodes in `kube-vip status`.

use crate::lost_nodes::pods::KnownPods;
use crate::lost_nodes::reporter::Applied;
use announcer_core::lost_nodes::checks::Cause;
use announcer_core::lost_nodes::detector::Reachability;
use announcer_core::lost_nodes::planning::LostNodesPlan;
use announcer_core::lost_nodes::report::OffReason;
use shared::cli::{format_duration, format_table};
use types::node_status::features::{AvoidedNode, LostNodesStatus, RedirectStatus};
use types::node_status::problem::{NodeProblem, ProblemKind};

pub(super) fn collect(
    off: Option<OffReason>,
    reachability: &Reachability,
    applied: &Applied,
) -> LostNodesStatus {
    let avoided = applied.avoided_since.iter().map(|(node, (since, cause))| AvoidedNode {
        node: node.0.clone(),
        since_seconds: since.elapsed().as_secs_f64(),
        answers_pings: *cause != Cause::SilentNode,
    });
    LostNodesStatus {
        off: off.map(|reason| reason.to_string()),
        answering: reachability.answering.iter().map(ToString::to_string).collect(),
        uncovered: reachability.unknown.iter().map(ToString::to_string).collect(),
        avoided: avoided.collect(),
        problem: applied.problem.clone(),
        is_view_outdated: applied.is_view_outdated,
        redirects: None,
    }
}

pub(super) fn redirects(
    plan: &LostNodesPlan,
    pods: &KnownPods,
) -> (RedirectStatus, Vec<NodeProblem>) {
    let mut status = RedirectStatus::default();
    let mut problems = plan.controllers.problems.clone();
    if pods.is_forbidden && !*pods.is_open.borrow() {
        problems.push(NodeProblem::with_remedy(
            ProblemKind::LostBackends,
            "the Pods cannot be read",
            "let the role of kube-vip list and watch pods",
        ));
    } else if pods.is_listed {
        let sources = pods.addresses.sources(&plan.controllers);
        status.controller_pods = sources.iter().map(ToString::to_string).collect();
    }
    status.problems = problems.iter().map(ToString::to_string).collect();
    (status, problems)
}

/// Returns the table; `None` if no node is avoided.
pub(crate) fn render(status: &LostNodesStatus) -> Option<String> {
    if status.avoided.is_empty() {
        return None;
    }
    let row =
        |avoided: &AvoidedNode| [avoided.node.clone(), format_duration(avoided.since_seconds)];
    let rows: Vec<_> = status.avoided.iter().map(row).collect();
    Some(format_table(["LOST NODE", "AVOIDED FOR"], &rows))
}
