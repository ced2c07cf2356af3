//! Stage 2: sorts Services by whether and where they are announced. Nodes with the same state get the same result. Services without a common
//! address or name do not influence each other.
//!
//! ```text
//!   Services -> admission -> port conflicts -> placement -> with endpoints: announced
//!                                                        -> without: only in the status
//! ```

pub(super) mod candidates;
pub mod control_plane;
pub(super) mod departed_nodes;
pub mod groups;
pub(super) mod proxy_wait;
pub(super) mod shared_routes;
mod sharing;
mod subnet_choice;
pub(super) mod unannounced;

use crate::model::eligible_service::{Contribution, EligibleService, ProbedBy};
use crate::model::problems::{NotAnnouncedReason, ServiceWarning};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::admission::router_anycast;
use crate::planner::admission::{HostAddresses, admitted_vips};
use crate::planner::state::Inputs;
use candidates::CandidateFinder;
use sharing::Requester;
use std::collections::BTreeMap;
use std::sync::Arc;
use subnet_choice::SubnetChooser;
use types::kubernetes::{
    NodeHealth, NodeName, Service, ServiceKey, TrafficPolicy, nodes_by_endpoints,
};

/// Services sorted by whether they are announced.
#[derive(Default)]
pub(crate) struct ClassifiedServices<'a> {
    /// Services that some node announces, sorted by key.
    pub(super) announced: Vec<EligibleService<'a>>,
    /// Services that have their addresses, and no node that may announce them.
    pub(super) without_endpoints: Vec<EligibleService<'a>>,
    /// All other Services.
    pub(super) not_announced: Vec<(&'a Service, NotAnnouncedReason)>,
    /// Announced Services with a shared address of which no node serves all Services, with the warning.
    pub(super) without_common_node: BTreeMap<&'a ServiceKey, Vec<ServiceWarning>>,
    /// Services that go on without an address that belongs to the routers, with the warning.
    pub(super) partly_occupied: BTreeMap<&'a ServiceKey, ServiceWarning>,
}

impl<'a> ClassifiedServices<'a> {
    /// Returns the Services that have their addresses, with or without endpoints.
    pub(super) fn admitted(&self) -> impl Iterator<Item = &EligibleService<'a>> {
        self.announced.iter().chain(&self.without_endpoints)
    }

    /// Returns all Services, each with its addresses or with the reason why it has none.
    pub(super) fn all(
        &self,
    ) -> impl Iterator<Item = (&'a Service, Result<&EligibleService<'a>, &NotAnnouncedReason>)>
    {
        let refused = self.not_announced.iter().map(|(service, reason)| (*service, Err(reason)));
        self.admitted().map(|eligible| (eligible.service, Ok(eligible))).chain(refused)
    }
}

/// Sorts `services`, which are in the order of their keys. Others must not have an address or name in common with them.
pub(super) fn classify_services<'a>(
    services: impl Iterator<Item = &'a Service>,
    inputs: &Inputs<'a>,
) -> ClassifiedServices<'a> {
    let Inputs { all, state, config, .. } = inputs;
    let (mut classified, mut requesters) = (ClassifiedServices::default(), Vec::new());
    let host = HostAddresses::new(state, config);
    let mut admitted = Vec::new();
    for service in services {
        match admitted_vips(service, &host, inputs) {
            Ok(vips) => admitted.push((service, vips)),
            Err(reason) => classified.not_announced.push((service, reason)),
        }
    }
    let occupied = router_anycast::occupied_vips(&admitted, inputs);
    for (service, mut vips) in admitted {
        if let Some(vip) = vips.iter().copied().find(|vip| occupied.contains(vip)) {
            let report = router_anycast::report(service, vip, state);
            vips.retain(|vip| !occupied.contains(vip));
            if vips.is_empty() {
                let reason = NotAnnouncedReason::AddressMissing(Box::new(report));
                classified.not_announced.push((service, reason));
                continue;
            }
            classified.partly_occupied.insert(&service.key, report.warning);
        }
        requesters.push(Requester::new(service, vips, eligible_nodes(service, state), all));
    }
    let mut conflicts = sharing::conflicts(&requesters, state.cluster.tenant_rules.is_on());
    requesters.retain(|requester| {
        let Some(problem) = conflicts.remove(&requester.service.key) else { return true };
        classified
            .not_announced
            .push((requester.service, NotAnnouncedReason::AddressTaken(problem)));
        false
    });
    let mut finder = CandidateFinder::new(inputs);
    let mut subnets = SubnetChooser::new(&mut finder, inputs);
    let placements = sharing::placements(&requesters, &mut subnets, inputs);
    for (Requester { service, vips, nodes, .. }, placement) in
        requesters.into_iter().zip(placements)
    {
        // A route without pods takes clients from another site, so it needs more than the chance of an endpoint.
        let has_routes =
            placement.as_ref().is_ok_and(|placement| placement.announcement.has_routes());
        let nodes = nodes.filter(|_| !has_routes || !lacks_known_endpoints(service, state));
        let list = if nodes.is_some() {
            &mut classified.announced
        } else {
            &mut classified.without_endpoints
        };
        let eligible_nodes =
            nodes.unwrap_or_else(|| EligibleNodes::Only(Arc::new(BTreeMap::new())));
        match placement {
            Ok(placement) => {
                let contribution = Contribution::default();
                list.push(EligibleService {
                    service,
                    vips,
                    eligible_nodes,
                    candidates: None,
                    common_nodes: BTreeMap::new(),
                    waiting_vips: Vec::new(),
                    unconfirmed_vips: Vec::new(),
                    probed_by: ProbedBy::StatusWriter,
                    placement,
                    group: None,
                    contribution,
                });
            }
            Err(problem) => {
                classified.not_announced.push((service, NotAnnouncedReason::AddressTaken(problem)))
            }
        }
    }
    candidates::set_candidates(&mut classified.announced, &mut finder);
    classified.without_common_node =
        shared_routes::set_common_nodes(&mut classified.announced, inputs);
    candidates::restrict_routes(&mut classified.announced);
    proxy_wait::set_waiting_vips(&mut classified.announced, inputs);
    unannounced::set_unconfirmed_vips(&mut classified, inputs);
    classified
}

/// Returns the nodes that may announce `service`, by the rules of kube-vip: externalTrafficPolicy Cluster needs an
/// endpoint, ready or not, if all endpoints are known; Local needs a ready or serving endpoint on the node.
pub(super) fn eligible_nodes(service: &Service, state: &State) -> Option<EligibleNodes> {
    if state.cluster.endpoints_forbidden() {
        return Some(EligibleNodes::All);
    }
    let with_egress = nodes_with_egress(service, state);
    match service.traffic_policy {
        TrafficPolicy::Cluster if !with_egress.is_empty() => {
            Some(EligibleNodes::Preferred(with_egress.into_keys().collect()))
        }
        TrafficPolicy::Local if !with_egress.is_empty() => {
            Some(EligibleNodes::Only(Arc::new(with_egress)))
        }
        TrafficPolicy::Cluster => {
            let is_eligible =
                !lacks_known_endpoints(service, state) || state.cluster.may_miss_endpoints();
            is_eligible.then_some(EligibleNodes::All)
        }
        TrafficPolicy::Local => {
            let serving_nodes = serving_nodes(service, state);
            (!serving_nodes.is_empty()).then_some(EligibleNodes::Only(Arc::new(serving_nodes)))
        }
    }
}

/// Returns whether `service` needs an endpoint, and the role shows none.
fn lacks_known_endpoints(service: &Service, state: &State) -> bool {
    let has_endpoint =
        state.cluster.endpoint_slices(&service.key).any(|slice| slice.endpoint_count > 0);
    !has_endpoint && !service.options.without_endpoints && !state.cluster.endpoints_forbidden()
}

/// Returns the nodes of the pods of `service` if it has egress, which they need before they are ready. A node without a serving pod
/// would drop what clients send with policy Local, so it comes last.
fn nodes_with_egress(service: &Service, state: &State) -> BTreeMap<NodeName, NodeHealth> {
    if !service.wants_egress() {
        return BTreeMap::new();
    }
    let serving = serving_nodes(service, state);
    let health = if serving.is_empty() { NodeHealth::HEALTHY } else { NodeHealth::FAILING };
    let endpoints = state.cluster.endpoint_slices(&service.key).flat_map(|slice| slice.endpoints());
    let all = endpoints.filter_map(|endpoint| Some((NodeName(endpoint.node?.clone()), health)));
    all.chain(serving).collect()
}

fn serving_nodes(service: &Service, state: &State) -> BTreeMap<NodeName, NodeHealth> {
    let nodes = nodes_by_endpoints(state.cluster.endpoint_slices(&service.key));
    nodes.into_iter().map(|(node, health)| (NodeName(node.clone()), health)).collect()
}
