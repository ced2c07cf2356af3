//! Makes the plan: asks for a decision on each affected Service, and records it in the state.

use crate::decide::admission::may_hold;
use crate::decide::cloud::decide_with_cloud;
use crate::decide::decision::ServiceDecision;
use crate::decide::edits::second_family_shortage;
use crate::decide::moves::names_outdated_pool;
use crate::decide::node_pools::{kept_node_pool, node_pool_before_cleanup};
use crate::decide::occupied_addresses::{occupied_address, replacement_for};
use crate::decide::outside_pool::{outside_pool_addresses, outside_pool_message};
use crate::decide::pool_marks::pool_mark_edit;
use crate::decide::refused_addresses::refused_addresses_edit;
use crate::decide::service::decide_for_service;
use crate::decide::unmet_requests::unmet_request;
use crate::decide::unrequested::{
    awaits_check, has_open_check, holders_without_request, may_hand_over, refused_copy_edit,
};
use crate::decide::unsafe_external_ips::unsafe_external_ips;
use crate::state::IpamState;
use crate::state::address_origin::erased_vips;
use crate::state::allocation_record::missing_family;
use crate::state::free_addresses::Reserver;
use crate::state::known_service::requested_vips;
use crate::state::plan::Plan;
use crate::state::service_write::{Edit, ServiceWrite};
use crate::state::sorted_vec_set::SortedVecSet;
use std::collections::BTreeSet;
use types::address::{AddressRequest, Vip};
use types::kubernetes::ServiceKey;
use types::pools::Pools;

/// Limit of the addresses that are passed over. A router with proxy ARP answers for all.
const MAX_OCCUPIED: usize = 256;

/// Updates the plan and returns it. Reconciles only the Services affected since the last call, ordered by key.
///
/// The plan is empty until [`crate::state::event::Event::ServicesSynced`] and [`crate::state::event::Event::ReservedAddressesSynced`], because all
/// addresses in use must be known before any is assigned. After that it has only fencing updates, until no write
/// of a previous leader can succeed any more.
pub fn reconcile(ipam: &mut IpamState) -> &Plan {
    let replaced = std::mem::take(&mut ipam.replaced_pools);
    if !replaced.is_empty() {
        requeue_dependent_on_pools(ipam);
        update_outside_pool_warnings(ipam, &replaced);
    }
    if !ipam.is_planning() {
        return &ipam.plan;
    }
    release_forbidden_addresses(ipam);
    let mut first = take_returning_to_nodes(ipam).into_iter();
    while let Some(key) = first.next().or_else(|| next_to_reconcile(ipam)) {
        reserve_occupied_address(ipam, &key);
        let Some(known) = ipam.services.get(&key) else { continue };
        let (decision, need) = decide_with_cloud(ipam, known, decide_for_service(ipam, known));
        if let Some(warning) = unmet_request(ipam, known, &decision) {
            ipam.plan.unmet_requests.insert(key.clone(), warning);
        } else {
            ipam.plan.unmet_requests.remove(&key);
        }
        if let Some(cloud) = &mut ipam.cloud {
            cloud.set(&key, need);
        }
        if decision == ServiceDecision::PoolsUnknown {
            ipam.waiting_for_pools.insert(key.clone());
        }
        apply_decision(ipam, &key, decision);
    }
    &ipam.plan
}

/// After `kubectl vip cleanup` no status holds the ports of the nodes. The Services that had them come first.
fn take_returning_to_nodes(ipam: &mut IpamState) -> Vec<ServiceKey> {
    let Some(pools) = &ipam.pools else { return Vec::new() };
    let is_returning = |key: &ServiceKey| {
        let known = ipam.services.get(key);
        known.is_some_and(|known| node_pool_before_cleanup(&known.service, pools).is_some())
    };
    ipam.to_reconcile.extract_if(.., is_returning).collect()
}

/// Returns the Service with the lowest key. One that may have to hand an address over comes right after the
/// other holders of that address, because their refusals show who asks for it.
fn next_to_reconcile(ipam: &mut IpamState) -> Option<ServiceKey> {
    let next = ipam.to_reconcile.iter().find(|key| !waits_for_other_holder(ipam, key))?.clone();
    ipam.to_reconcile.take(&next)
}

fn waits_for_other_holder(ipam: &IpamState, key: &ServiceKey) -> bool {
    let Some(known) = ipam.services.get(key) else { return false };
    let mut holders = known.held.iter().flat_map(|vip| ipam.in_use.holders(*vip));
    may_hand_over(ipam, known)
        && holders.any(|other| other > key && ipam.to_reconcile.contains(other))
}

/// Writes a decision to the plan, and marks its addresses as in use.
fn apply_decision(ipam: &mut IpamState, key: &ServiceKey, decision: ServiceDecision) {
    ipam.plan.writes.remove(key);
    ipam.changed.insert(key.clone());
    let (mut shortage, mut refusal) = (None, None);
    let node_pool = match &decision {
        ServiceDecision::OnNodes(name) => Some(name.clone()),
        ServiceDecision::Refused(_) | ServiceDecision::PoolsUnknown => kept_node_pool(ipam, key),
        ServiceDecision::UpToDate(_) | ServiceDecision::Write(..) => None,
    };
    ipam.set_node_pool(key, node_pool);
    let decided = match decision {
        ServiceDecision::OnNodes(_) | ServiceDecision::PoolsUnknown => Vec::new(),
        ServiceDecision::Refused(denial) => {
            refusal = Some(denial.refusal);
            shortage = denial.shortage.map(|shortage| *shortage);
            Vec::new()
        }
        ServiceDecision::UpToDate(addresses) => {
            mark_owned(ipam, key, &addresses);
            if !addresses.is_empty() {
                shortage =
                    ipam.services.get(key).and_then(|known| match replacement_for(ipam, known) {
                        Some(Err(refusal)) => refusal.shortage.map(|shortage| *shortage),
                        _ => second_family_shortage(ipam, known),
                    });
            }
            Vec::new()
        }
        ServiceDecision::Write(write, addresses) => {
            mark_new(ipam, key, &addresses);
            mark_owned(ipam, key, &addresses);
            ipam.plan.writes.insert(key.clone(), Box::new(write));
            addresses
        }
    };
    let is_newly_refused = refusal.is_some() && ipam.plan.refusals.get(key) != refusal.as_ref();
    ipam.set_refusal(key, refusal);
    hold_decided(ipam, key, requested_vips(&decided).collect());
    let has_earlier_write = ipam.services.get(key).is_some_and(|known| !known.in_flight.is_empty());
    if has_earlier_write && !ipam.plan.writes.contains_key(key) {
        // An earlier write for this version may still succeed, so its addresses stay held. The fencing update
        // ends that.
        ipam.plan_fencing_update(key);
    }
    if is_newly_refused {
        let holders = holders_without_request(ipam, key);
        ipam.to_reconcile.extend(holders);
    }
    plan_marks(ipam, key);
    update_outside_pool_warning(ipam, key);
    match ipam.services.get(key).and_then(|known| unsafe_external_ips(ipam, known)) {
        Some(warning) => ipam.plan.unsafe_external_ips.insert(key.clone(), warning),
        None => ipam.plan.unsafe_external_ips.remove(key),
    };
    let next = ipam.waiting.set_shortage(key, shortage);
    ipam.to_reconcile.extend(next);
}

/// Has the Services reconciled that have addresses, and for which new pools may change something.
fn requeue_dependent_on_pools(ipam: &mut IpamState) {
    let mut dependent = Vec::new();
    for (key, known) in &ipam.services {
        let service = &known.service;
        // A planned write may be in flight. The Service is reconciled again after it.
        if !ipam.is_managed(service) || ipam.plan.writes.contains_key(key) {
            continue;
        }
        let addresses = service.requested_addresses().unwrap_or_default();
        if ipam.plan.unmet_requests.contains_key(key)
            || !service.options.external_ips.is_empty()
            || missing_family(service, &addresses).is_some()
            || occupied_address(ipam, known).is_some()
            || awaits_check(&known.origin())
            || pool_mark_edit(ipam, service) != Edit::Keep
            || names_outdated_pool(ipam, service, &addresses)
        {
            dependent.push(key.clone());
        }
    }
    ipam.to_reconcile.extend(dependent);
}

/// Takes note of those of `addresses` that the Service has not had before.
fn mark_new(ipam: &mut IpamState, key: &ServiceKey, addresses: &[AddressRequest]) {
    let Some(known) = ipam.services.get_mut(key) else { return };
    // Removing both fields is how users ask for another address, if another host has theirs.
    let is_erased = erased_vips(&known.service).is_some();
    for vip in requested_vips(addresses) {
        if !known.held.contains(&vip) || (is_erased && !known.service.has_in_status(vip)) {
            known.never_reported.insert(vip);
        }
    }
}

/// Marks the addresses as owned by the Service. A Service that is being removed gets none and keeps what it owns
/// until it has released it: it may become a load balancer again.
fn mark_owned(ipam: &mut IpamState, key: &ServiceKey, addresses: &[AddressRequest]) {
    // The write that records an open check may lose against one of the nodes.
    let is_open = ipam.services.get(key).is_some_and(|known| has_open_check(ipam, known));
    if let Some(known) = ipam.services.get_mut(key).filter(|_| !addresses.is_empty()) {
        let gained =
            Vec::from_iter(requested_vips(addresses).filter(|vip| !known.owned.contains(vip)));
        known.mark_owned(requested_vips(addresses), is_open);
        for vip in gained {
            ipam.requeue_external(vip, Some(key));
        }
    }
}

/// Makes the Service hold the `decided` addresses, those decided before for the same version, and those in its
/// fields.
fn hold_decided(ipam: &mut IpamState, key: &ServiceKey, decided: BTreeSet<Vip>) {
    if let Some(known) = ipam.services.get_mut(key) {
        decided.into_iter().for_each(|vip| known.in_flight.insert(vip));
    }
    let Some(known) = ipam.services.get(key) else { return };
    let mut wanted = ipam.claimed_vips(&known.service);
    wanted.retain(|vip| may_hold(ipam, known, *vip));
    wanted.extend(&known.in_flight);
    ipam.set_held(key, wanted);
}

/// Releases the addresses that the Services to reconcile may not hold. Otherwise they would block
/// those with a lower key, but only in the plan that follows a start or their edit.
fn release_forbidden_addresses(ipam: &mut IpamState) {
    let mut released = Vec::new();
    for key in &ipam.to_reconcile {
        let Some(known) = ipam.services.get(key) else { continue };
        let is_allowed = |vip: &Vip| known.in_flight.contains(vip) || may_hold(ipam, known, *vip);
        if !known.held.iter().all(is_allowed) {
            released.push((key.clone(), known.held.iter().copied().filter(is_allowed).collect()));
        }
    }
    for (key, allowed) in released {
        ipam.set_held(&key, allowed);
    }
}

/// Keeps the address that the Service `key` has to give up from being chosen again.
fn reserve_occupied_address(ipam: &mut IpamState, key: &ServiceKey) {
    let Some((vip, _)) = ipam.services.get(key).and_then(|known| occupied_address(ipam, known))
    else {
        return;
    };
    let mut occupied = ipam.reserved.get(&Reserver::OtherHost).cloned().unwrap_or_default();
    if occupied.len() < MAX_OCCUPIED && occupied.insert(vip) {
        ipam.apply_reserved(Reserver::OtherHost, occupied);
    }
}

/// Updates the warnings of all Services after the pools have changed from `before`.
fn update_outside_pool_warnings(ipam: &mut IpamState, before: &[Pools]) {
    let Some(pools) = &ipam.pools else { return };
    let mut affected = Vec::new();
    for (key, known) in &ipam.services {
        let outside = outside_pool_addresses(ipam, known, pools, before);
        if !(outside.is_empty() && known.outside_pool.is_empty()) {
            affected.push((key.clone(), outside));
        }
    }
    for (key, outside) in affected {
        set_outside_pool(ipam, &key, outside);
    }
}

/// Updates the warning of a Service that was just reconciled.
fn update_outside_pool_warning(ipam: &mut IpamState, key: &ServiceKey) {
    let (Some(known), Some(pools)) = (ipam.services.get(key), &ipam.pools) else { return };
    let outside = outside_pool_addresses(ipam, known, pools, &[]);
    set_outside_pool(ipam, key, outside);
}

fn set_outside_pool(ipam: &mut IpamState, key: &ServiceKey, outside: SortedVecSet<Vip>) {
    let (Some(known), Some(pools)) = (ipam.services.get_mut(key), &ipam.pools) else { return };
    known.outside_pool = outside;
    let message = outside_pool_message(known, pools, &ipam.known_pools);
    if ipam.plan.outside_pool.get(key) == message.as_ref() {
        return;
    }
    match message {
        Some(message) => ipam.plan.outside_pool.insert(key.clone(), message),
        None => ipam.plan.outside_pool.remove(key),
    };
    ipam.changed.insert(key.clone());
}

/// Adds the annotations that nodes read, or that a refused Service needs, to the planned write of a Service that was just reconciled.
/// A new address and its mark are one write, so that no node sees the address alone.
fn plan_marks(ipam: &mut IpamState, key: &ServiceKey) {
    let Some(known) = ipam.services.get(key) else { return };
    let refused = refused_addresses_edit(ipam, known);
    let pool_mark = pool_mark_edit(ipam, &known.service);
    let record = refused_copy_edit(ipam, known);
    if refused == Edit::Keep && pool_mark == Edit::Keep && record == Edit::Keep {
        return;
    }
    let unchanged = || Box::new(ServiceWrite::unchanged(&known.service));
    let write = ipam.plan.writes.entry(key.clone()).or_insert_with(unchanged);
    // A fencing update changes nothing else. The Service is reconciled again after it.
    if !matches!(write.fence, Edit::Set(_)) {
        write.refused_addresses = refused;
        write.pool_mark = pool_mark;
        if record != Edit::Keep {
            write.record = record;
        }
    }
}
