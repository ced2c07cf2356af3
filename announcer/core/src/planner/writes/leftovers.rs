//! Removes what this program has written on a Service once it is not true any more. Kubernetes empties the status of a Service that
//! gets another type, and leaves its annotations and conditions.

use crate::model::eligible_service::AnnotationChanges;
use crate::model::problems::NotAnnouncedReason;
use crate::model::state::State;
use crate::planner::plan::{StatusUpdate, update_of};
use crate::planner::problems::ProblemFinder;
use crate::planner::problems::ownerless::{groups_without_candidate, has_stopped};
use crate::planner::state::{Inputs, PlannerState};
use crate::planner::writes::{changed_conditions, empties_status};
use std::collections::BTreeMap;
use types::annotations::VIP_HOST;
use types::kubernetes::{NodeName, Service, ServiceKey};

/// Adds the removal of outdated annotations of Services of type LoadBalancer to `updates`.
pub(super) fn add_removals(
    updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
    finder: &ProblemFinder<'_>,
) {
    let &ProblemFinder { classified, inputs, owns_default_group, .. } = finder;
    let Inputs { all, state, config, .. } = inputs;
    let mut remove = |service: &Service, has_address: bool, is_announced: bool| {
        let mut outdated = AnnotationChanges::new();
        if owns_default_group {
            outdated = all.features.outdated_annotations(service, has_address, is_announced);
        }
        // A node that runs removes its name itself, so two that know different endpoints do not undo each other's writes.
        let may_remove = |name: &String| {
            *name == config.node.0
                || owns_default_group && !state.cluster.is_heard(&NodeName(name.clone()))
        };
        if !is_announced && service.options.vip_host.as_ref().is_some_and(may_remove) {
            outdated.insert(VIP_HOST, None);
        }
        if !outdated.is_empty() {
            update_of(updates, service).annotations.extend(outdated);
        }
    };
    let names_this_node =
        |service: &Service| service.options.vip_host.as_ref() == Some(&config.node.0);
    let ownerless = groups_without_candidate(&classified.announced, inputs);
    for eligible in &classified.announced {
        let service = eligible.service;
        let may_have_owner = if eligible.has_owner() {
            // This node lacks the interface. If another one has it, that one writes its own name.
            let is_left_here = names_this_node(service) && eligible.group.is_none();
            !is_left_here && !ownerless.contains(&eligible.placement.group)
        } else {
            // While the settings of a DaemonSet change, another node may still elect an owner.
            eligible.announcement().pool.is_none() && !names_this_node(service)
        };
        remove(service, true, may_have_owner);
    }
    classified.without_endpoints.iter().for_each(|eligible| remove(eligible.service, true, false));
    for (service, reason) in &classified.not_announced {
        let is_empty = empties_status(service, reason, config);
        let is_unannounced = match reason {
            NotAnnouncedReason::NoAddress
            | NotAnnouncedReason::NodeAddresses
            | NotAnnouncedReason::AddressInvalid(_)
            | NotAnnouncedReason::InterfaceInvalid(_) => true,
            // Another node may know the pool, and announce the Service on another segment.
            NotAnnouncedReason::PoolUnknown(_) | NotAnnouncedReason::PoolsUnreadable(_) => {
                names_this_node(service) || names_stopped_node(service, state)
            }
            _ => is_empty,
        };
        if is_unannounced {
            remove(service, !is_empty && !service.ingress.is_empty(), false);
        } else if matches!(reason, NotAnnouncedReason::PoolUnknown(_)) {
            // Its name shows whether such a node announces it. Egress can be turned off either way.
            remove(service, true, service.options.vip_host.is_some());
        }
    }
}

fn names_stopped_node(service: &Service, state: &State) -> bool {
    service.options.vip_host.clone().is_some_and(|name| has_stopped(&NodeName(name), state))
}

/// Returns the updates of Services that have another type now.
pub(crate) fn updates_of_other_types(
    all: &PlannerState,
) -> impl Iterator<Item = (ServiceKey, StatusUpdate)> {
    all.common.cluster.former_load_balancers().filter_map(|service| {
        let mut annotations = all.features.outdated_annotations(service, false, false);
        annotations.extend(service.options.vip_host.as_ref().map(|_| (VIP_HOST, None)));
        let mut conditions = changed_conditions(service, Vec::new(), None, None);
        if service.ready().is_some() || service.outside_pools().is_some() {
            let known = || service.conditions.clone().unwrap_or_default();
            let conditions = conditions.get_or_insert_with(known);
            conditions.set_ready(None);
            conditions.outside_pools = None;
        }
        let update = StatusUpdate { annotations, conditions, ..StatusUpdate::unchanged(service) };
        (update != StatusUpdate::unchanged(service)).then(|| (service.key.clone(), update))
    })
}
