//! The cluster: API server, rights, this Node and Services.

use super::{ApiFacts, Facts, Finding};
use std::collections::BTreeMap;
use types::annotations::EXCLUDE_NODE_LABEL;
use types::kubernetes::NodeHealth;
use types::node_status::Status;
use types::node_status::candidates::CandidatesStatus;
use types::node_status::problem::{NodeProblem, ProblemKind, ServiceCause};
use types::text::short_list;

pub(super) fn findings(
    facts: &Facts,
    api: &ApiFacts,
    candidates: &[CandidatesStatus],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    match &api.error {
        Some(error) => {
            findings.push(api_error_finding(facts, error));
            // Whatever else is not known follows from that.
            return findings;
        }
        None => findings.push(Finding::ok("apiServer", "the API server answers")),
    }
    findings.push(check_permissions(api));
    if api.denied.is_empty() && !facts.unread_lists.is_empty() {
        findings.push(Finding::warning(
            "apiServer",
            format!("the API server did not list {} in time", short_list(&facts.unread_lists)),
            "kube-vip announces no Service until it has these lists, and this report is incomplete",
            "try again, and look at the load of the API server",
        ));
    }
    findings.extend(check_node(facts, api));
    findings.extend(check_services(facts));
    findings.extend(candidates.iter().map(|entry| candidates_finding(entry, facts)));
    findings
}

fn api_error_finding(facts: &Facts, error: &str) -> Finding {
    let message = format!("the API server cannot be used: {error}");
    let remedy = "check the kubeconfig (k8s_config_file) or the ServiceAccount, and the connection to the API server";
    if facts.config.services {
        let effect =
            "kube-vip sees no changes to Services, and a newly started kube-vip announces none";
        Finding::fails("apiServer", message, effect, remedy)
    } else {
        let effect = "none: the control-plane VIP is announced without the API server";
        Finding::warning("apiServer", message, effect, remedy)
    }
}

fn check_permissions(api: &ApiFacts) -> Finding {
    let denied = &api.denied;
    let remedy = "apply the rules that \"kube-vip manifest rbac\" prints with the same settings";
    if denied.is_empty() {
        return Finding::ok("permissions", "RBAC grants all rights that kube-vip needs");
    }
    let message = format!("these rights are missing: {}", short_list(denied));
    if denied.iter().all(|permission| permission.resource == "events") {
        return Finding::warning(
            "permissions",
            message,
            "kube-vip cannot report problems as Events",
            remedy,
        );
    }
    let effect = "Services are not announced, stay <pending>, or have no record of their owner";
    Finding::fails("permissions", message, effect, remedy)
}

/// Checks that this Node exists, and whether other nodes are preferred to it.
fn check_node(facts: &Facts, api: &ApiFacts) -> Option<Finding> {
    let (state, name) = (&facts.planner.state().common, &facts.config.node);
    // Without Services, Nodes are not read.
    state.cluster.nodes().next()?;
    let Some(node) = state.cluster.node(name) else {
        return Some(Finding::fails(
            "node",
            format!("the cluster has no Node {name}"),
            "Services with externalTrafficPolicy Local are not announced here, and a cordon is not noticed",
            format!(
                "set vip_nodename to one of: {}",
                short_list(state.cluster.nodes().map(|node| &node.name))
            ),
        ));
    };
    let (reason, remedy) = match node.health {
        NodeHealth::HEALTHY => return Some(Finding::ok("node", format!("Node {name} is ready"))),
        NodeHealth::EXCLUDED if api.is_cordoned => {
            ("is cordoned", format!("kubectl uncordon {name}"))
        }
        // The label is a choice, and kubeadm makes it for every control plane.
        NodeHealth::EXCLUDED => {
            let message = format!(
                "Node {name} is ready; other nodes are preferred for Services, because it has the \
                 label {EXCLUDE_NODE_LABEL}"
            );
            return Some(Finding::ok("node", message));
        }
        _ => ("is not ready", format!("kubectl describe node {name} shows why")),
    };
    Some(Finding::warning(
        "node",
        format!("Node {name} {reason}"),
        "this node owns addresses only if no healthier node can take them",
        remedy,
    ))
}

/// Returns the candidates of addresses. Only the running process knows the subnets of other nodes.
pub(super) fn candidates(facts: &Facts) -> Vec<CandidatesStatus> {
    match &facts.status {
        Some(status) => status.candidates.clone(),
        None => facts.planner.service_report().candidates,
    }
}

fn candidates_finding(entry: &CandidatesStatus, facts: &Facts) -> Finding {
    let pool = entry.pool.as_ref().map(|pool| format!(" of the pool {pool}")).unwrap_or_default();
    let mut message =
        format!("candidates for {}{pool}: {}", short_list(&entry.addresses), entry.nodes_text());
    if let Some(what) = entry.lacked_by(&facts.config.node.0) {
        message = format!("{message}; this node lacks {what}");
    }
    Finding::ok("candidates", message)
}

/// Names the Services that no node announces although somebody wants them to be.
fn check_services(facts: &Facts) -> Vec<Finding> {
    // With a part of the Nodes, the planner would miss their addresses, and might find a pool without nodes.
    if facts.has_unread_nodes {
        return facts.status.as_ref().map(check_reported_services).unwrap_or_default();
    }
    let by_problem = facts.planner.service_report().not_announced;
    by_problem
        .into_iter()
        .map(|(problem, services)| super::reported::finding(problem, &short_list(services)))
        .collect()
}

/// The same by the `status` of the running process.
fn check_reported_services(status: &Status) -> Vec<Finding> {
    let mut by_reason: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for service in &status.services {
        if service.cause.is_some_and(ServiceCause::is_fault_of_service) {
            by_reason
                .entry(service.why.clone().unwrap_or_default())
                .or_default()
                .push(&service.service);
        }
    }
    let mut findings = Vec::new();
    for (why, services) in by_reason {
        let problem = NodeProblem::new(ProblemKind::NotAnnounced, why);
        findings.push(super::reported::finding(problem, &short_list(services)));
    }
    findings
}
