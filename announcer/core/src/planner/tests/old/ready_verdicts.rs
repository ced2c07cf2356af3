//! What this node has to say in the condition `kube-vip.io/Ready` of each Service. It follows the warnings: the owner of a Service
//! speaks for it, and the owner of the default group for Services without an owner. While a move is under way nobody does.

use super::service_warnings::{
    conflict_warning, ignored_request_warnings, missing_right_warning, not_announced_warning,
};
use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, ProbedBy};
use crate::model::problems::{NotAnnouncedReason, ServiceWarning, Warnings};
use crate::model::state::State;
use crate::planner::judgement::{Urgency, Verdict};
use crate::planner::ownerless::has_stopped;
use crate::planner::service_eligibility::ClassifiedServices;
use crate::planner::state::PlannerState;
use crate::planner::subnet_warnings::subnet_warnings;
use crate::planner::unannounced::occupied_routed_vip;
use crate::planner::{StatusUpdate, disputed};
use std::collections::BTreeMap;
use types::kubernetes::{NodeName, Service, ServiceKey};
use types::ready::Ready;
use types::reason::{Impact, Reason};

impl Verdict {
    const fn immediate(ready: Ready) -> Self {
        Self { ready: Some(ready), urgency: Urgency::Immediate }
    }

    fn old_not_announced(warning: &ServiceWarning) -> Self {
        let urgency = match warning {
            ServiceWarning::NoEndpoints(_) => Urgency::WithNextWrite,
            _ if warning.is_delayed() => Urgency::IfItLasts,
            _ => Urgency::Immediate,
        };
        Self { ready: Some(Ready::NotAnnounced(warning.to_problem())), urgency }
    }
}

/// What the verdicts of this node follow from.
pub(super) struct Evidence<'a> {
    pub(super) owns_default_group: bool,
    /// The warnings that this node reports.
    pub(super) warnings: &'a Warnings,
    /// The writes that it makes anyway.
    pub(super) updates: &'a BTreeMap<ServiceKey, StatusUpdate>,
    pub(super) all: &'a PlannerState,
    pub(super) config: &'a Config,
}

impl Evidence<'_> {
    /// Returns the verdicts on those of the `classified` Services that this node speaks for.
    pub(super) fn verdicts<'s>(
        &self,
        classified: &ClassifiedServices<'s>,
    ) -> Vec<(&'s Service, Verdict)> {
        let mut verdicts = Vec::new();
        let mut add = |service: &'s Service, mut verdict: Option<Verdict>| {
            // This comes before all else, because the cloud provider replaces the address for it.
            if let Some(warning) = classified.partly_occupied.get(&service.key) {
                verdict = verdict.map(|_| Verdict::old_not_announced(warning));
            }
            verdicts.extend(verdict.map(|verdict| (service, verdict)));
        };
        // Only the prober knows whether the condition is right about a conflict.
        let is_known_here =
            |eligible: &&EligibleService<'_>| eligible.probed_by != ProbedBy::OtherSubnet;
        for eligible in classified.announced.iter().filter(is_known_here) {
            add(eligible.service, self.on_announced(eligible));
        }
        for eligible in classified.without_endpoints.iter().filter(is_known_here) {
            add(eligible.service, self.without_endpoints(eligible.service));
        }
        if self.owns_default_group {
            for (service, reason) in &classified.not_announced {
                add(service, self.on_not_announced(service, reason));
            }
        }
        verdicts.retain(|(service, _)| !self.all.common.cluster.is_followed(service));
        verdicts
    }

    fn on_announced(&self, eligible: &EligibleService<'_>) -> Option<Verdict> {
        let state = &self.all.common;
        let owned = eligible
            .group
            .as_ref()
            .and_then(|(interface, id)| state.ownership.owned_group(interface, *id));
        let found_by_election = owned.and_then(|owned| {
            let mut vips = eligible.vips();
            vips.find(|vip| state.ownership.has_conflict(*vip) && !owned.vips.contains(vip))
        });
        if let Some(vip) = found_by_election.or_else(|| occupied_routed_vip(eligible, state)) {
            return Some(Verdict::old_not_announced(&conflict_warning(
                eligible.service,
                vip,
                state,
            )));
        }
        if let Some(warning) = self.reported_obstacle(eligible.service) {
            return Some(Verdict::old_not_announced(warning));
        }
        let is_responsible =
            if eligible.has_owner() { owned.is_some() } else { self.owns_default_group };
        // Until the probes have ended, the condition may be right about a conflict.
        if !is_responsible || !eligible.unconfirmed_vips.is_empty() {
            return None;
        }
        if let Some(warning) =
            self.all.features.bgp_sessions.missing_route(eligible, state, self.config)
        {
            return Some(Verdict {
                urgency: Urgency::IfItLasts,
                ..Verdict::old_not_announced(&warning)
            });
        }
        if let Some(warning) = &eligible.contribution.obstacle {
            return Some(Verdict {
                urgency: Urgency::IfItLasts,
                ..Verdict::old_not_announced(warning)
            });
        }
        if eligible.has_owner() && !eligible.is_fully_announced(state) {
            return None;
        }
        let mut known: Vec<ServiceWarning> = Vec::new();
        known.extend(undone_warning(eligible.service, state));
        known.extend(disputed::warning(eligible, state));
        known.extend(missing_right_warning(eligible.service, state));
        known.extend(subnet_warnings(eligible, self.all));
        let mut ignored = ignored_request_warnings(eligible);
        ignored.sort_by_key(impact);
        known.extend(ignored);
        // The first is written at once: the cloud provider has to see `OutsideSubnets` of a new address.
        let warning = known.first();
        // The condition has one reason, and the alerts follow it, so the worst one replaces that.
        // Warnings that only this node knows may pass in a moment, and must not delay `True`.
        let reported = self.warnings.get(&eligible.service.key);
        let all = known.iter().chain(reported.into_iter().flat_map(|it| &it.warnings));
        if eligible.service.ready().is_some_and(Ready::is_true)
            && let Some(worst) = all.min_by_key(|warning| impact(warning))
            && warning.is_none_or(|first| impact(worst) < impact(first))
        {
            let ready = Some(Ready::WithWarning(worst.to_problem()));
            return Some(Verdict { ready, urgency: Urgency::IfItLasts });
        }
        Some(Verdict::immediate(match warning {
            Some(warning) => Ready::WithWarning(warning.to_problem()),
            None if eligible.announcement().is_announced() => Ready::Announced,
            None if eligible.announcement().by_control_plane => Ready::Announced,
            None => Ready::Allocated,
        }))
    }

    fn without_endpoints(&self, service: &Service) -> Option<Verdict> {
        if let Some(warning) = self.reported_obstacle(service) {
            return Some(Verdict::old_not_announced(warning));
        }
        // The last owner says so when it removes its name.
        if self.owns_default_group || self.updates.contains_key(&service.key) {
            return Some(Verdict::old_not_announced(&ServiceWarning::NoEndpoints(
                service.traffic_policy,
            )));
        }
        None
    }

    fn on_not_announced(&self, service: &Service, reason: &NotAnnouncedReason) -> Option<Verdict> {
        use NotAnnouncedReason as Cause;
        match reason {
            // Another installation of kube-vip may serve that class.
            Cause::ForeignClass | Cause::NodeAddresses | Cause::Deleting => return None,
            // Only this node may have that problem.
            Cause::HostAddress(_) | Cause::PoolUnknown(_) | Cause::PoolsUnreadable(_)
                if names_other_running_node(service, &self.all.common, self.config) =>
            {
                return None;
            }
            _ => {}
        }
        let is_from_provider = service.ready().is_some_and(Ready::is_from_provider);
        let Some(warning) = not_announced_warning(service, reason, &self.all.common, self.config)
        else {
            if is_from_provider {
                return None;
            }
            return Some(Verdict { ready: None, urgency: Urgency::IfItLasts });
        };
        if *reason == Cause::NoAddress && is_from_provider {
            return None;
        }
        Some(Verdict::old_not_announced(&warning))
    }

    /// Returns the warning of this node that a Service with addresses is not reached.
    fn reported_obstacle(&self, service: &Service) -> Option<&ServiceWarning> {
        self.warnings.get(&service.key)?.warnings.iter().find(|warning| {
            matches!(warning, ServiceWarning::NoAddress(_) | ServiceWarning::NotAnnounced(_))
        })
    }
}

fn impact(warning: &ServiceWarning) -> Impact {
    Impact::of(warning.reason())
}

/// Its Event comes from the queue of patches, and also names the other program.
fn undone_warning(service: &Service, state: &State) -> Option<ServiceWarning> {
    let message = "another program keeps undoing what kube-vip writes on it, such as a second load balancer: remove that one, \
                   or give each its own loadBalancerClass; \"kubectl get --show-managed-fields\" names it";
    let warning =
        || ServiceWarning::OfFeature { reason: Reason::UpdateUndone, message: message.to_owned() };
    state.cluster.undone_services.contains(&service.key).then(warning)
}

fn names_other_running_node(service: &Service, state: &State, config: &Config) -> bool {
    let named = service.options.vip_host.clone().map(NodeName);
    named.is_some_and(|node| node != config.node && !has_stopped(&node, state))
}
