//! Which Services are announced, and why the others are not. Computed when `kube-vip status` asks.

use crate::model::eligible_service::EligibleService;
use crate::model::needs::assess;
use crate::model::neighbors::remote_nodes;
use crate::model::problems::{NodeError, without_remedy};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::ClassifiedServices;
use crate::planner::placement::candidates::{CandidateFinder, set_candidates};
use crate::planner::problems::ProblemFinder;
use crate::planner::state::Inputs;
use crate::status::ServiceReport;
use crate::status::candidates::candidates_statuses;
use crate::{dhcp, port_mapping};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Node, Role, Service, ServiceKey};
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::node_status::{MAX_ROUTED_NODES, RoutedAddressStatus, RoutedNodeStatus, ServiceStatus};

/// Returns all Services of type LoadBalancer that the watch delivers.
pub(crate) fn service_report(
    mut classified: ClassifiedServices<'_>,
    inputs: &Inputs<'_>,
) -> ServiceReport {
    let Inputs { all, state, config, .. } = inputs;
    let reasons = not_announced(&ProblemFinder::new(&classified, inputs));
    let routed = routed_addresses(&classified.announced, state);
    set_candidates(&mut classified.without_endpoints, &mut CandidateFinder::new(inputs));
    classified.announced.append(&mut classified.without_endpoints);
    let status = |service: &Service| {
        let (reason, outcomes) = (reasons.get(&service.key), &all.features.port_mappings);
        ServiceStatus {
            service: service.key.to_string(),
            announced: reason.is_none(),
            cause: reason.map(|(cause, _)| *cause),
            why: reason.map(|(_, problem)| problem.to_string()),
            port_mappings: port_mapping::plan::statuses(service, &all.vips_of(service), outcomes),
        }
    };
    let mut report = ServiceReport {
        by_vip: all.services_by_vip(),
        services: state.cluster.services().map(status).collect(),
        routed,
        candidates: candidates_statuses(&classified.announced, state),
        remote_nodes: remote_nodes(state, config),
        dhcp_leases: dhcp::planning::report(&all.features.dhcp),
        ..ServiceReport::default()
    };
    if state.cluster.is_unknown_node(&config.node) {
        report.notes.push(NodeError::NodeUnknown(config.node.clone()).to_string());
    }
    let failed_checks = assess(state, config, all.features.cloud_access()).failed_checks;
    for check in failed_checks {
        report.notes.push(check.to_string());
        report.problems.push(check.problem());
    }
    for (key, (cause, problem)) in reasons {
        if cause.is_fault_of_service() {
            report.not_announced.entry(problem).or_default().push(key);
        }
    }
    report
}

/// Returns the reason for each Service that is not announced.
fn not_announced(finder: &ProblemFinder<'_>) -> BTreeMap<ServiceKey, (ServiceCause, NodeProblem)> {
    let state = finder.inputs.state;
    let pending: Vec<_> = state.pending_lists().collect();
    if !pending.is_empty() {
        let why = format!("not known yet: waiting for the list of {}", pending.join(", "));
        let starting = || (ServiceCause::Starting, without_remedy(&why));
        return state.cluster.services().map(|service| (service.key.clone(), starting())).collect();
    }
    let judgements =
        finder.classified.all().map(|(service, admission)| finder.judge(service, admission));
    judgements
        .filter_map(|it| it.not_announced().map(|why| (it.service.key.clone(), why)))
        .collect()
}

/// Returns the addresses that every node announces which can serve them; none where one owner is elected.
fn routed_addresses(announced: &[EligibleService<'_>], state: &State) -> Vec<RoutedAddressStatus> {
    let mut by_vip: BTreeMap<Vip, (Vec<String>, Vec<&EligibleNodes>)> = BTreeMap::new();
    for eligible in announced.iter().filter(|eligible| eligible.is_ecmp()) {
        for vip in eligible.vips().filter(|vip| !eligible.unconfirmed_vips.contains(vip)) {
            let (services, serving) = by_vip.entry(vip).or_default();
            services.push(eligible.service.key.to_string());
            if eligible.own_vips().any(|own| own == vip) {
                serving.push(eligible.nodes_for(vip));
            }
        }
    }
    // Sorted once: there may be a thousand nodes, and ten thousand addresses.
    let all_nodes = by_health(state.cluster.nodes());
    let routed = by_vip.into_iter().map(|(vip, (services, serving))| {
        let some_nodes = only_nodes(&serving, state);
        let nodes = some_nodes.as_ref().unwrap_or(&all_nodes);
        let listed = nodes.iter().take(MAX_ROUTED_NODES).map(|node| RoutedNodeStatus {
            node: node.name.0.clone(),
            health: Role::Services.health_word(node.health).to_owned(),
        });
        let (nodes, node_count) = (listed.collect(), nodes.len());
        RoutedAddressStatus { address: vip.ip(), services, nodes, node_count }
    });
    routed.collect()
}

/// Returns the nodes that serve an address for any of its Services; `None` if all do.
fn only_nodes<'a>(serving: &[&EligibleNodes], state: &'a State) -> Option<Vec<&'a Node>> {
    let mut names = BTreeSet::new();
    for eligible in serving {
        let EligibleNodes::Only(nodes) = eligible else { return None };
        names.extend(nodes.keys().filter(|name| eligible.may_serve(name)));
    }
    Some(by_health(names.into_iter().filter_map(|name| state.cluster.node(name))))
}

fn by_health<'a>(nodes: impl Iterator<Item = &'a Node>) -> Vec<&'a Node> {
    let mut nodes: Vec<_> = nodes.collect();
    nodes.sort_by_key(|node| (node.health, &node.name));
    nodes
}
