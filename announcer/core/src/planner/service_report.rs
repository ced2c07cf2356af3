//! Which Services are announced, and why the others are not. Computed when `kube-vip status` asks.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::needs::assess;
use crate::model::neighbors::remote_nodes;
use crate::model::problems::{NodeError, NotAnnouncedReason, without_remedy};
use crate::model::vip_groups::EligibleNodes;
use crate::planner::candidates::{CandidateFinder, no_candidate_reason, set_candidates};
use crate::planner::state::PlannerState;
use crate::planner::{groups, service_eligibility};
use crate::status::ServiceReport;
use crate::status::candidates::candidates_statuses;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Node, NodeName, Role, Service, ServiceKey};
use types::node_status::candidates::CandidatesStatus;
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::node_status::{MAX_ROUTED_NODES, RoutedAddressStatus, RoutedNodeStatus, ServiceStatus};
use types::ready::{Ready, occupied_cause};

/// Returns all Services of type LoadBalancer that the watch delivers.
pub(super) fn service_report(all: &PlannerState, config: &Config) -> ServiceReport {
    let state = &all.common;
    let reasons = not_announced_reasons(all, config);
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
        routed: routed_addresses(all, config),
        candidates: candidates(all, config),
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
        // A Service that is ignored, of another class or being deleted is not meant to be announced. A
        // missing interface is a problem of the node, not of the Service.
        if !matches!(
            cause,
            ServiceCause::Ignored
                | ServiceCause::Class
                | ServiceCause::Deleting
                | ServiceCause::Interface
        ) {
            report.not_announced.entry(problem).or_default().push(key.clone());
        }
    }
    all.features.add_dhcp_leases_to_report(&mut report);
    report
}

fn candidates(all: &PlannerState, config: &Config) -> Vec<CandidatesStatus> {
    let state = &all.common;
    let has_pool = |service: &Service| {
        all.vips_of(service).into_iter().any(|vip| state.cluster.pools.name_of(vip).is_some())
    };
    let has_any = !state.cluster.subnets.is_empty() || state.cluster.services().any(has_pool);
    if !state.is_synced() || !has_any {
        return Vec::new();
    }
    let resolver = InterfaceResolver::new(state, config);
    let mut classified =
        service_eligibility::classify_services(state.cluster.services(), &resolver, all, config);
    let mut finder = CandidateFinder::new(&resolver, state, config);
    set_candidates(&mut classified.without_endpoints, &mut finder);
    classified.announced.append(&mut classified.without_endpoints);
    candidates_statuses(&classified.announced, state)
}

/// Returns the addresses that every node announces which can serve them; none where one owner is elected.
fn routed_addresses(all: &PlannerState, config: &Config) -> Vec<RoutedAddressStatus> {
    let state = &all.common;
    if Announcement::all(state, config).iter().all(Announcement::has_owner) || !state.is_synced() {
        return Vec::new();
    }
    let mut by_vip: BTreeMap<Vip, (Vec<&ServiceKey>, ServingNodes<'_>)> = BTreeMap::new();
    let resolver = InterfaceResolver::new(state, config);
    let classified =
        service_eligibility::classify_services(state.cluster.services(), &resolver, all, config);
    for eligible in classified.announced.iter().filter(|eligible| eligible.is_ecmp()) {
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

/// Returns the reason for each Service that is not announced.
fn not_announced_reasons<'a>(
    all: &'a PlannerState,
    config: &Config,
) -> BTreeMap<&'a ServiceKey, (ServiceCause, NodeProblem)> {
    let state = &all.common;
    let pending: Vec<_> = state.pending_lists().collect();
    if !pending.is_empty() {
        let why = format!("not known yet: waiting for the list of {}", pending.join(", "));
        return state
            .cluster
            .services()
            .map(|service| (&service.key, (ServiceCause::Starting, without_remedy(&why))))
            .collect();
    }
    let resolver = InterfaceResolver::new(state, config);
    let classified =
        service_eligibility::classify_services(state.cluster.services(), &resolver, all, config);
    let without_interface = groups::interface_errors_by_service(&classified, &resolver).into_iter();
    let without_interface = without_interface
        .map(|(key, error)| (key, (ServiceCause::Interface, without_remedy(error.to_string()))));
    let without_endpoints = classified
        .without_endpoints
        .iter()
        .map(|eligible| (eligible.service, NotAnnouncedReason::NoEndpoints));
    let not_announced =
        classified.not_announced.into_iter().chain(without_endpoints).map(|(service, reason)| {
            (&service.key, (reason.label(), reason.problem(service, &config.class)))
        });
    let mut reasons: BTreeMap<_, _> = not_announced.chain(without_interface).collect();
    for eligible in &classified.announced {
        // Only what is certain: `doctor` makes this report without hearing any node.
        if let Some(why) = no_candidate_reason(eligible, |_| false, state, config) {
            reasons.insert(&eligible.service.key, (ServiceCause::NoCandidate, without_remedy(why)));
        }
        // Only one node probes, so the others go by the condition.
        if let Some(vip) = eligible.service.ready().and_then(Ready::occupied_address)
            && eligible.unconfirmed_vips.contains(&vip)
        {
            let remedy = "use another address, or remove it from that host";
            let problem = NodeProblem::not_announced(occupied_cause(vip), remedy);
            reasons.insert(&eligible.service.key, (ServiceCause::AddressTaken, problem));
        }
        if let Some(pool) = &eligible.announcement().pool
            && !eligible.announcement().is_announced()
        {
            let why = format!("its pool {} has \"announce: none\"", pool.name);
            reasons.insert(&eligible.service.key, (ServiceCause::Ignored, without_remedy(why)));
        }
    }
    reasons
}
