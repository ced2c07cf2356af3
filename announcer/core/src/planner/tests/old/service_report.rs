//! The reasons in `/status`.

use crate::model::config::Config;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::{NodeError, NotAnnouncedReason, without_remedy};
use crate::planner::candidates::no_candidate_reason;
use crate::planner::service_eligibility::{self, ClassifiedServices};
use crate::planner::state::PlannerState;
use std::collections::BTreeMap;
use types::kubernetes::ServiceKey;
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::ready::{Ready, occupied_cause};

/// Returns the reason for each Service that is not announced.
pub(super) fn not_announced_reasons<'a>(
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
    let without_interface = interface_errors_by_service(&classified, &resolver).into_iter();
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

/// Returns the Services without a group because this node has no usable interface for them, with the problem.
fn interface_errors_by_service<'a>(
    classified: &ClassifiedServices<'a>,
    resolver: &InterfaceResolver<'_>,
) -> BTreeMap<&'a ServiceKey, NodeError> {
    let mut errors = BTreeMap::new();
    for eligible in &classified.announced {
        let (choice, _) = &eligible.placement.group;
        // Without an owner it has no group that would need the interface.
        if eligible.has_owner()
            && resolver.is_expected_here(choice)
            && let Err(error) = resolver.interface(choice)
        {
            errors.insert(&eligible.service.key, error);
        }
    }
    errors
}
