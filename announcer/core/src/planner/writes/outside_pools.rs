//! The condition `kube-vip.io/OutsidePools`: an address that a cloud provider has chosen is in no pool here, and
//! is routed or in no subnet of the nodes. The provider then gives a restored Service another one.
//!
//! It is added only by the write that brings the address into the status, so an upgrade renumbers nothing.
//! Nodes announce the address meanwhile: only the provider knows whether the Service is a copy.

use crate::model::eligible_service::EligibleService;
use crate::planner::plan::{StatusUpdate, update_of};
use crate::planner::problems::ProblemFinder;
use crate::planner::problems::subnet_warnings::vips_outside_subnets;
use crate::planner::state::Inputs;
use std::collections::BTreeMap;
use types::address::Vip;
use types::kubernetes::{Ingress, Service, ServiceKey};
use types::pools::Pools;
use types::status_conditions::{AddressFinding, OutsidePools};

/// Adds the changes of the condition to `updates`.
pub(super) fn add_conditions(
    updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
    finder: &ProblemFinder<'_>,
) {
    let &ProblemFinder { classified, inputs, owns_default_group, .. } = finder;
    let pools = inputs.state.cluster.pools.latest();
    for (service, admission) in classified.all() {
        let eligible = admission.ok();
        let update = updates.get(&service.key);
        // Another installation may serve a Service that this one does not.
        let is_responsible = update.is_some() || (owns_default_group && eligible.is_some());
        if !is_responsible {
            continue;
        }
        let ingress = update.and_then(|update| update.ingress.as_ref()).unwrap_or(&service.ingress);
        let wanted = eligible
            .and_then(|eligible| new_condition(eligible, ingress, inputs))
            .or_else(|| remaining_condition(service, ingress, pools));
        if wanted.as_ref() != service.outside_pools() {
            update_of(updates, service).conditions_mut(service).outside_pools =
                wanted.map(Box::new);
        }
    }
}

/// Returns the condition for the addresses that are new in the status `ingress`.
fn new_condition(
    eligible: &EligibleService<'_>,
    ingress: &[Ingress],
    inputs: &Inputs<'_>,
) -> Option<OutsidePools> {
    let Inputs { all, state, resolver, .. } = inputs;
    let (service, pools) = (eligible.service, state.cluster.pools.latest());
    let is_new = |vip: &Vip| is_listed(*vip, ingress) && !service.has_in_status(*vip);
    let mut vips: Vec<Vip> = eligible.vips().filter(is_new).collect();
    vips.retain(|vip| !pools.covers(*vip));
    if vips.is_empty() {
        return None;
    }
    let record = service.allocation_record().filter(|record| record.is_chosen_by_provider())?;
    // A node that knows no pools would find every address outside them, as with Equinix Metal.
    if pools.is_empty() && service.options.by_provider.annotation && !record.awaits_check {
        return None;
    }
    vips.retain(|vip| record.has(*vip));
    let announcement = eligible.announcement();
    let finding = if announcement.has_routes() || announcement.cloud {
        AddressFinding::Routed
    } else {
        // Without pods there is no owner. A node that lacks the interface cannot speak for one.
        let interface = resolver.interface(&eligible.placement.group.0).ok()?;
        let outside = vips_outside_subnets(eligible, &interface.name, all);
        vips.retain(|vip| outside.contains(vip));
        AddressFinding::OutsideSubnets
    };
    if vips.is_empty() { None } else { Some(OutsidePools { finding, vips }) }
}

/// Returns the present condition without the addresses that have left the status, or that a pool has now.
fn remaining_condition(
    service: &Service,
    ingress: &[Ingress],
    pools: &Pools,
) -> Option<OutsidePools> {
    let mut outside = service.outside_pools()?.clone();
    outside.vips.retain(|vip| is_listed(*vip, ingress) && !pools.covers(*vip));
    if outside.vips.is_empty() { None } else { Some(outside) }
}

fn is_listed(vip: Vip, ingress: &[Ingress]) -> bool {
    ingress.iter().any(|entry| entry.ip == vip.ip())
}
