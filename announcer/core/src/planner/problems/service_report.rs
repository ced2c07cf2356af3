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
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Node, NodeName, Role, Service, ServiceKey};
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
        let reason = reasons.get(&service.key);
        let mut status = ServiceStatus {
            service: service.key.to_string(),
            announced: reason.is_none(),
            cause: reason.map(|(cause, _)| *cause),
            why: reason.map(|(_, problem)| problem.to_string()),
            port_mappings: Vec::new(),
        };
        all.features.add_port_mapping_statuses(&mut status, service, &all.vips_of(service));
        status
    };
    let unknown_node = state
        .cluster
        .is_unknown_node(&config.node)
        .then(|| NodeError::NodeUnknown(config.node.clone()));
    let mut report = ServiceReport {
        by_vip: all.services_by_vip(),
        services: state.cluster.services().map(status).collect(),
        routed,
        candidates: candidates_statuses(&classified.announced, state),
        remote_nodes: remote_nodes(state, config),
        notes: unknown_node.map(|error| error.to_string()).into_iter().collect(),
        ..ServiceReport::default()
    };
    let failed_checks = assess(state, config, all.features.cloud_access()).failed_checks;
    for check in failed_checks {
        report.notes.push(check.to_string());
        report.problems.push(check.problem());
    }
    for (key, (cause, problem)) in reasons {
        use ServiceCause::{Class, Deleting, Ignored, Interface, NotReady};
        // A Service that is ignored, of another class or being deleted is not meant to be announced. A missing
        // interface is a problem of the node. And `doctor` hears no node, so it reports only what is certain.
        if !matches!(cause, Ignored | Class | Deleting | Interface | NotReady) {
            report.not_announced.entry(problem).or_default().push(key);
        }
    }
    all.features.add_dhcp_leases_to_report(&mut report);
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
    let mut by_vip: BTreeMap<Vip, (Vec<&ServiceKey>, ServingNodes<'_>)> = BTreeMap::new();
    for eligible in announced.iter().filter(|eligible| eligible.is_ecmp()) {
        for vip in eligible.vips().filter(|vip| !eligible.unconfirmed_vips.contains(vip)) {
            let (services, nodes) = by_vip.entry(vip).or_default();
            services.push(&eligible.service.key);
            if eligible.own_vips().any(|own| own == vip) {
                nodes.add(eligible.nodes_for(vip));
            }
        }
    }
    let mut all_nodes: Vec<&Node> = state.cluster.nodes().collect();
    sort_by_health(&mut all_nodes);
    let routed = by_vip.into_iter().map(|(vip, (services, serving))| {
        let (node_count, nodes) = match serving {
            ServingNodes::All => (
                all_nodes.len(),
                all_nodes.iter().map(routed_node_status).take(MAX_ROUTED_NODES).collect(),
            ),
            ServingNodes::Only(names) => {
                let mut nodes: Vec<&Node> =
                    names.iter().filter_map(|name| state.cluster.node(name)).collect();
                sort_by_health(&mut nodes);
                (nodes.len(), nodes.iter().map(routed_node_status).take(MAX_ROUTED_NODES).collect())
            }
        };
        RoutedAddressStatus {
            address: vip.ip(),
            services: services.into_iter().map(ToString::to_string).collect(),
            nodes,
            node_count,
        }
    });
    routed.collect()
}

/// Nodes that announce an address. All of them are not listed for each: there may be a thousand, and ten thousand
/// addresses.
enum ServingNodes<'a> {
    All,
    Only(BTreeSet<&'a NodeName>),
}

impl Default for ServingNodes<'_> {
    fn default() -> Self {
        Self::Only(BTreeSet::new())
    }
}

impl<'a> ServingNodes<'a> {
    fn add(&mut self, eligible_nodes: &'a EligibleNodes) {
        match (&mut *self, eligible_nodes) {
            (Self::All, _) => {}
            (_, EligibleNodes::All | EligibleNodes::Preferred(_)) => *self = Self::All,
            (Self::Only(names), EligibleNodes::Only(nodes)) => {
                names.extend(nodes.keys().filter(|name| eligible_nodes.may_serve(name)));
            }
        }
    }
}

fn sort_by_health(nodes: &mut [&Node]) {
    nodes.sort_by_key(|node| (node.health, &node.name));
}

fn routed_node_status(node: &&Node) -> RoutedNodeStatus {
    RoutedNodeStatus {
        node: node.name.0.clone(),
        health: Role::Services.health_word(node.health).to_owned(),
    }
}
