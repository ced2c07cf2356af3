//! Stage 4: what is wrong with a Service. `ProblemFinder::judge` is the only function that says so. Events, the condition and
//! `/status` follow from its list (`judgement.rs`), so a new problem is written once, in this stage.
//!
//! The owner of the default group reports what all nodes know, and the owner of a Service what only it knows.

pub(super) mod disputed;
pub(super) mod judgement;
pub(super) mod ownerless;
mod refusals;
pub(super) mod service_report;
mod service_warnings;
pub(super) mod subnet_warnings;
pub mod warning_schedule;
pub(super) mod withheld;

use crate::model::eligible_service::{EligibleService, GroupKey, ProbedBy};
use crate::model::problems::NotAnnouncedReason::NoEndpoints;
use crate::model::problems::{NotAnnouncedReason, ServiceWarning, without_remedy};
use crate::planner::placement::ClassifiedServices;
use crate::planner::placement::candidates::no_candidate_reason;
use crate::planner::placement::groups::owns_default_group;
use crate::planner::placement::unannounced::{ProbeRule, occupied_routed_vip};
use crate::planner::state::Inputs;
use judgement::Reporter::{DefaultGroupOwner, Nobody, ThisNode};
use judgement::{Judgement, ServiceProblem, Urgency, Verdict};
use std::collections::BTreeMap;
use types::kubernetes::Service;
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::ready::{Ready, occupied_cause};

/// Judges the `classified` Services, which have their groups and the contributions of features.
pub(super) struct ProblemFinder<'a> {
    pub(super) classified: &'a ClassifiedServices<'a>,
    pub(super) inputs: &'a Inputs<'a>,
    pub(super) owns_default_group: bool,
    pub(super) probe_rule: ProbeRule<'a>,
    ownerless_groups: BTreeMap<&'a GroupKey, String>,
    missing_interface: Option<String>,
}

impl<'a> ProblemFinder<'a> {
    pub(super) fn new(classified: &'a ClassifiedServices<'a>, inputs: &'a Inputs<'a>) -> Self {
        let owns_default_group = owns_default_group(inputs);
        let ownerless_groups =
            ownerless::reasons_by_group(&classified.announced, owns_default_group, inputs);
        Self {
            classified,
            inputs,
            owns_default_group,
            probe_rule: ProbeRule::new(classified, inputs),
            ownerless_groups,
            missing_interface: ownerless::missing_default_interface(inputs),
        }
    }

    /// Returns the problems of `service`, in order. `admission` has its addresses, or why it has none.
    pub(super) fn judge(
        &self,
        service: &'a Service,
        admission: Result<&EligibleService<'_>, &NotAnnouncedReason>,
    ) -> Judgement<'a> {
        let (inputs, owns_default_group) = (self.inputs, self.owns_default_group);
        let mut problems = Vec::new();
        // One address belongs to the routers. This comes first, because the cloud provider replaces it.
        if let Some(warning) = self.classified.partly_occupied.get(&service.key) {
            let reporter = if admission.is_ok() { DefaultGroupOwner } else { Nobody };
            problems.push(ServiceProblem::dark(warning.clone(), Nobody).event_by(reporter));
        }
        let (healthy_condition, leaves_condition) = match admission {
            Ok(eligible) => {
                self.add_conflicts(eligible, &mut problems);
                self.add_obstacles(eligible, &mut problems);
                self.add_refusals(eligible, &mut problems);
                self.add_warnings(eligible, &mut problems);
                // Only the prober knows whether the condition is right about a conflict.
                (self.true_condition(eligible), eligible.probed_by == ProbedBy::OtherSubnet)
            }
            Err(reason) => {
                let problem = refusals::problem(service, reason, inputs);
                let typo = service_warnings::misspelt_annotation(service)
                    .filter(|_| problem.warning.is_some());
                problems.push(problem);
                problems.extend(typo.map(|it| ServiceProblem::warning(it, DefaultGroupOwner)));
                let removal = Verdict { ready: None, urgency: Urgency::IfItLasts };
                let is_left = refusals::leaves_condition(service, reason, inputs);
                (Some(removal), is_left || !owns_default_group)
            }
        };
        // The holder of a DHCP lease need not be the node that writes the condition.
        if let Some(warning) = inputs.all.features.lease_warning(service) {
            problems.push(ServiceProblem::warning(warning, Nobody).event_by(ThisNode));
        }
        let is_ours = inputs.config.update_status && !inputs.state.cluster.is_followed(service);
        let leaves_condition = leaves_condition || !is_ours;
        Judgement { service, problems, healthy_condition, leaves_condition, owns_default_group }
    }

    /// Adds new addresses that another host has. They come before other obstacles, because the cloud provider replaces them.
    fn add_conflicts(&self, eligible: &EligibleService<'_>, problems: &mut Vec<ServiceProblem>) {
        let (service, state) = (eligible.service, self.inputs.state);
        let dark = |warning| ServiceProblem::dark(warning, ThisNode);
        let conflict = |vip| dark(service_warnings::conflict(service, vip, state));
        if let Some(owned) = eligible.owned_group(state) {
            let is_taken =
                |vip: &_| state.ownership.has_conflict(*vip) && !owned.vips.contains(vip);
            // The election reports the Event, with the MAC address of that host.
            let taken = eligible.vips().find(is_taken);
            problems.extend(taken.map(|vip| conflict(vip).event_by(Nobody)));
        }
        let is_prober = !eligible.has_endpoints() && eligible.probed_by == ProbedBy::ThisNode;
        if let Some(vip) = occupied_routed_vip(eligible, state) {
            problems.push(conflict(vip));
        } else if self.owns_default_group || is_prober {
            let taken = self.probe_rule.address_in_use(eligible);
            problems.extend(taken.map(|vip| dark(service_warnings::in_use(service, vip, state))));
        }
    }

    /// Adds what else keeps clients from a Service that has its addresses.
    fn add_obstacles(&self, eligible: &EligibleService<'_>, problems: &mut Vec<ServiceProblem>) {
        let inputs @ Inputs { all, state, config, .. } = self.inputs;
        let dark = |why| ServiceProblem::dark(ServiceWarning::NotAnnounced(why), ThisNode);
        if let Some(why) = &self.missing_interface
            && ownerless::is_left_unexplained(eligible, why, config)
        {
            problems.push(dark(why.clone()));
        }
        if !eligible.has_endpoints() {
            let problem = refusals::problem(eligible.service, &NoEndpoints, inputs);
            // The last owner writes this condition in the update that removes its name from `vipHost`.
            problems.push(ServiceProblem { urgency: Urgency::WithNextWrite, ..problem });
            return;
        }
        let unreachable = match eligible.owned_group(state) {
            Some(_) => service_warnings::unreachable_on_owner(eligible, inputs),
            None => self.why_ownerless(eligible),
        };
        problems.extend(unreachable.map(dark));
        if !self.speaks_for(eligible) {
            return;
        }
        problems.extend(service_warnings::missing_pod_on_owner(eligible, state).map(dark));
        let route = all.features.bgp_sessions.missing_route(eligible, state, config);
        for warning in route.into_iter().chain(eligible.contribution.obstacle.clone()) {
            // Until the probes have ended, the condition may be right about a conflict.
            let waits = !eligible.unconfirmed_vips.is_empty() && !warning.is_delayed();
            let writer = if waits { Nobody } else { ThisNode };
            problems.push(ServiceProblem::dark(warning, writer).event_by(ThisNode).if_it_lasts());
        }
    }

    /// Adds the reasons that follow from the objects and this host alone. Only `/status` and `doctor` show them.
    fn add_refusals(&self, eligible: &EligibleService<'_>, problems: &mut Vec<ServiceProblem>) {
        let mut add = |cause, problem| problems.push(ServiceProblem::refusal(cause, problem));
        if let Some(pool) = &eligible.announcement().pool
            && !eligible.announcement().is_announced()
        {
            let why = format!("its pool {} has \"announce: none\"", pool.name);
            add(ServiceCause::Ignored, without_remedy(why));
        }
        // Only one node probes, so the others go by the condition.
        if let Some(vip) = eligible.service.ready().and_then(Ready::occupied_address)
            && eligible.unconfirmed_vips.contains(&vip)
        {
            let remedy = "use another address, or remove it from that host";
            let problem = NodeProblem::not_announced(occupied_cause(vip), remedy);
            add(ServiceCause::AddressTaken, problem);
        }
        if let Some(why) = no_candidate_reason(eligible, |_| false, self.inputs) {
            add(ServiceCause::NoCandidate, without_remedy(why));
        }
        let ((choice, _), resolver) = (&eligible.placement.group, &self.inputs.resolver);
        // A Service that needs no owner is in no VIP group, so it needs no interface.
        if eligible.has_owner()
            && let Err(error) = resolver.interface(choice)
            && resolver.is_expected_here(choice)
        {
            add(ServiceCause::Interface, without_remedy(error.to_string()));
        }
    }

    /// Adds the problems with which the condition stays `True`.
    fn add_warnings(&self, eligible: &EligibleService<'_>, problems: &mut Vec<ServiceProblem>) {
        let (service, inputs @ Inputs { all, state, .. }) = (eligible.service, self.inputs);
        let here = |warning| ServiceProblem::warning(warning, ThisNode);
        let lasting = |warning| here(warning).if_it_lasts();
        let everywhere = |warning| ServiceProblem::warning(warning, DefaultGroupOwner);
        // Its Event comes from the queue of patches, and also names the other program.
        problems
            .extend(service_warnings::undone(service, state).map(|it| here(it).event_by(Nobody)));
        problems.extend(disputed::warning(eligible, state).map(here));
        if self.speaks_for(eligible) {
            problems.extend(service_warnings::missing_right(service, state).map(here));
        }
        // Other nodes may lack the interface.
        if eligible.owned_group(state).is_some() {
            problems.extend(subnet_warnings::outside_subnets(eligible, all).map(here));
            problems.extend(subnet_warnings::deprecated_prefix(eligible, all).map(here));
        }
        problems.extend(service_warnings::ignored_requests(eligible).into_iter().map(everywhere));
        let shared = self.classified.without_common_node.get(&service.key);
        problems.extend(shared.into_iter().flatten().cloned().map(everywhere));
        if eligible.owned_group(state).is_some() {
            problems.extend(subnet_warnings::missing_subnet(eligible, inputs).map(lasting));
        }
        if eligible.has_endpoints() {
            if self.owns_default_group {
                problems.extend(service_warnings::unknown_node(eligible, inputs).map(lasting));
            }
            problems.extend(eligible.contribution.local_warnings.iter().cloned().map(lasting));
        }
    }

    /// Returns why a Service that this node does not own seems to have no owner.
    pub(super) fn why_ownerless(&self, eligible: &EligibleService<'_>) -> Option<String> {
        ownerless::reason(eligible, self.owns_default_group, self.inputs)
            .or_else(|| self.ownerless_groups.get(&eligible.placement.group).cloned())
    }

    /// Returns whether this node is the owner of the Service, or of the default group if the Service needs none.
    fn speaks_for(&self, eligible: &EligibleService<'_>) -> bool {
        if eligible.has_owner() {
            return eligible.owned_group(self.inputs.state).is_some();
        }
        self.owns_default_group && eligible.has_endpoints()
    }

    /// Returns the condition of a Service without problems, once its probes and its move have ended.
    fn true_condition(&self, eligible: &EligibleService<'_>) -> Option<Verdict> {
        let is_done = eligible.unconfirmed_vips.is_empty()
            && (!eligible.has_owner() || eligible.is_fully_announced(self.inputs.state));
        if !is_done || !self.speaks_for(eligible) {
            return None;
        }
        let announcement = eligible.announcement();
        let is_ours = announcement.is_announced() || announcement.by_control_plane;
        let ready = if is_ours { Ready::Announced } else { Ready::Allocated };
        Some(Verdict { ready: Some(ready), urgency: Urgency::Immediate })
    }
}
