//! The rules for an address that no user asks for: the Service keeps it if it can work and harms nobody,
//! and otherwise gets one from its pool. That is checked once, so that a later outage renumbers nothing.
//!
//! docs/development/decisions/0027-lesser-harm.md says which way a rule errs where it has to guess.

use crate::decide::admission::{admission_refusal, fault_that_may_hide};
use crate::decide::allocate::allocate_from_any_pool;
use crate::decide::conflict::{conflict_refusal_for, port_overlaps};
use crate::decide::decision::ServiceDecision;
use crate::decide::moves::{move_target, move_to};
use crate::decide::requested::check_requested;
use crate::decide::user_request::removed_request;
use crate::decide::wanted::asks_for;
use crate::state::IpamState;
use crate::state::address_origin::{AddressOrigin, Arrival, is_of_unchecked_copy};
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::pool_choice::invalid_pool_refusal;
use crate::state::refusal::{Refusal, RefusalWithShortage};
use crate::state::service_write::{Edit, ServiceWrite};
use types::address::{AddressRequest, Family, Vip, format_address_list};
use types::allocation_record::{AllocationRecord, UserRequest};
use types::kubernetes::{Service, ServiceKey};
use types::placement::place;
use types::placement::settings::Modes;
use types::pools::Pools;
use types::ready::{Problem, Ready};
use types::reason::{Impact, Reason};
use types::status_conditions::AddressFinding;

/// Whether addresses can work. Of several verdicts the later variant counts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Works,
    /// The nodes have not said it yet.
    Unknown,
    /// With the cause.
    Fails(String),
}

/// Decides for a Service that has to give up such addresses, or has to wait; `None` for any other.
/// One that waits holds them, so that the order of a restore does not matter.
pub(crate) fn decide_unrequested(
    ipam: &IpamState,
    known: &KnownService,
) -> Result<Option<ServiceDecision>, RefusalWithShortage> {
    let origin = origin_for_check(ipam, known);
    let (record, history) = match &origin {
        AddressOrigin::RequestRemoved(record) => (record, "its request was removed"),
        AddressOrigin::Copied(record) => (record, "it is from a backup or a copy"),
        _ => return Ok(None),
    };
    let Some(pools) = &ipam.pools else { return Ok(Some(ServiceDecision::PoolsUnknown)) };
    let Verdict::Fails(cause) = check(ipam, known, pools, &origin)? else { return Ok(None) };
    let allocation = match move_target(ipam, known, pools, &record.addresses)? {
        Some(requested) => requested,
        None => allocate_from_any_pool(ipam, known, pools)?,
    };
    let old = format_address_list(&record.addresses);
    let new = match allocation.node_pool() {
        Some(_) => "the addresses of nodes".to_owned(),
        None => format_address_list(&allocation.addresses),
    };
    let mut decision = move_to(ipam, known, allocation);
    // A pool for DHCP gives 0.0.0.0 again.
    if let ServiceDecision::Write(write, _) = &mut decision
        && old != new
    {
        write.replacement_warning =
            Some(replacement_warning(&old, &new, &format!("{history}, and {cause}")));
    }
    Ok(Some(decision))
}

/// Notes that a Service without both fields has lost its request, or warns if it does not get the same
/// addresses again. Leaving neither field is how users ask for an address of the pool.
pub(crate) fn note_removal_of_both_fields(
    service: &Service,
    write: &mut ServiceWrite,
    chosen: &mut AllocationRecord,
) {
    let Some(former) = removed_request(service) else { return };
    if former.iter().any(|address| chosen.addresses.contains(address)) {
        chosen.request = UserRequest::Removed;
    } else if chosen.is_from_pool {
        let (old, new) = (format_address_list(&former), format_address_list(&chosen.addresses));
        write.replacement_warning = Some(replacement_warning(
            &old,
            &new,
            "its request was removed, and it is no free address of its pool",
        ));
    }
}

fn replacement_warning(old: &str, new: &str, cause: &str) -> String {
    format!(
        "{old} was replaced by {new}, because {cause}. Update DNS records and clients that use the old address"
    )
}

/// Notes in the record of addresses that a Service keeps whether no user asks for them, and whether
/// their check is still open.
pub(crate) fn note_check(ipam: &IpamState, known: &KnownService, kept: &mut AllocationRecord) {
    // The next apply of an exported Service would undo the change.
    if known.service.options.applied.record && known.arrival != Arrival::Here {
        return;
    }
    kept.awaits_check = has_open_check(ipam, known);
    match origin_for_check(ipam, known) {
        AddressOrigin::RequestRemoved(record) => {
            kept.is_from_pool = record.is_from_pool;
            kept.request = UserRequest::Removed;
        }
        AddressOrigin::Copied(record) => {
            kept.is_from_pool = record.is_from_pool;
            kept.request = UserRequest::Unrecorded;
            // An edit may take its status away, and the next provider would then take it for a new copy.
            kept.served_uid = (!kept.awaits_check).then(|| known.service.uid.clone());
        }
        _ if kept.request == UserRequest::Removed => kept.request = UserRequest::Present,
        _ => {}
    }
}

/// Returns whether a Service has addresses that no user asks for, and that are not known to work.
pub(crate) fn has_open_check(ipam: &IpamState, known: &KnownService) -> bool {
    let Some(pools) = &ipam.pools else { return false };
    check(ipam, known, pools, &origin_for_check(ipam, known)) != Ok(Verdict::Works)
}

/// Returns whether addresses of this `origin` have not passed their check yet.
pub(crate) fn awaits_check(origin: &AddressOrigin) -> bool {
    match origin {
        AddressOrigin::RequestRemoved(record) => {
            record.awaits_check || record.request == UserRequest::Present
        }
        AddressOrigin::Copied(_) => true,
        _ => false,
    }
}

/// Returns the Services that may have to give an address to the one that was just refused.
pub(crate) fn holders_without_request(ipam: &IpamState, refused: &ServiceKey) -> Vec<ServiceKey> {
    let wanted = ipam.services.get(refused).into_iter().flat_map(|known| &known.held);
    let mut holders = Vec::new();
    for key in wanted.flat_map(|vip| ipam.in_use.holders(*vip)) {
        let holder = ipam.services.get(key);
        if key != refused && holder.is_some_and(|holder| may_hand_over(ipam, holder)) {
            holders.push(key.clone());
        }
    }
    holders
}

/// Returns whether the request of a Service was removed, and another one holds its address, too.
pub(crate) fn may_hand_over(ipam: &IpamState, known: &KnownService) -> bool {
    let mut holders = known.held.iter().flat_map(|vip| ipam.in_use.holders(*vip));
    holders.any(|key| *key != known.service.key)
        && known.service.options.applied.service
        && known.service.allocation_record().is_some_and(|it| it.request == UserRequest::Removed)
}

/// A reservation at a cloud is in no pool, and a new one costs money. So no address is checked there.
fn origin_for_check(ipam: &IpamState, known: &KnownService) -> AddressOrigin {
    if ipam.cloud.is_some() { AddressOrigin::New } else { known.origin() }
}

fn check(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    origin: &AddressOrigin,
) -> Result<Verdict, Refusal> {
    let service = &known.service;
    let (record, is_copy) = match origin {
        AddressOrigin::RequestRemoved(record) => (record, false),
        AddressOrigin::Copied(record) => (record, true),
        _ => return Ok(Verdict::Works),
    };
    let mut addresses = record.addresses.clone();
    addresses.retain(|it| service.families.is_empty() || service.families.contains(&it.family()));
    // The removal is written first, so that it does not matter which of the two Services is decided first.
    // Without an applied manifest, the user may ask for the address again, and no field shows it.
    if !is_copy
        && record.request == UserRequest::Removed
        && service.options.applied.service
        && let Some(other) =
            requested_vips(&addresses).find_map(|vip| requester_of(ipam, pools, service, vip))
    {
        return Ok(Verdict::Fails(format!("the Service {other} asks for it")));
    }
    // The manifest of a copy may have the annotation, which then does not follow the families.
    if addresses.is_empty() || (is_copy && addresses != record.addresses) {
        return Ok(Verdict::Fails("the Service lacks its address family".to_owned()));
    }
    if !awaits_check(origin) {
        return Ok(Verdict::Works);
    }
    let mut verdict = Verdict::Works;
    for address in &addresses {
        verdict = verdict.max(match (*address, is_copy) {
            (AddressRequest::Vip(vip), true) => check_copied_vip(ipam, known, pools, record, vip)?,
            (AddressRequest::Vip(vip), false) => {
                check_formerly_requested_vip(ipam, service, pools, vip)?
            }
            // A copy has had no time to ask for its lease.
            (AddressRequest::Dhcp(family), false) if !has_lease(service, family) => {
                Verdict::Fails("no DHCP server has answered".to_owned())
            }
            (AddressRequest::Dhcp(_), _) => Verdict::Works,
        });
    }
    // A port that is added while the check is open is refused like that of any other Service.
    let has_gained_port = !known.new_ports.is_empty() && !known.owned.is_empty();
    if !has_gained_port && let Err(refusal) = check_requested(ipam, known, &addresses) {
        return Ok(Verdict::Fails(format!("the Service may not have it ({})", refusal.reason)));
    }
    Ok(verdict)
}

fn check_formerly_requested_vip(
    ipam: &IpamState,
    service: &Service,
    pools: &Pools,
    vip: Vip,
) -> Result<Verdict, Refusal> {
    let is_admitted = is_in_pool_for(pools, service, vip)?;
    if service.ready().and_then(Ready::occupied_address) == Some(vip) {
        return Ok(Verdict::Fails("another host answers for it".to_owned()));
    }
    if !is_admitted {
        return Ok(verdict_outside_pools(ipam, service, vip));
    }
    // Another address of the pool would be on the same network, but this one may be occupied.
    Ok(if service.has_in_status(vip) { Verdict::Works } else { Verdict::Unknown })
}

fn check_copied_vip(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    record: &AllocationRecord,
    vip: Vip,
) -> Result<Verdict, Refusal> {
    let service = &known.service;
    // Another address of the pool would be on the same network. GitOps would undo a second replacement.
    if is_in_pool_for(pools, service, vip)? || known.arrival == Arrival::AppliedAgain {
        return Ok(Verdict::Works);
    }
    if let Some(cause) = cause_of_loss(service, pools, record, vip) {
        return Ok(Verdict::Fails(cause.to_owned()));
    }
    // A Service keeps its address when its namespace gets a pool of its own, and so does its backup.
    if pools.covers(vip) && is_placed(ipam, service, vip) {
        return Ok(Verdict::Works);
    }
    Ok(verdict_outside_pools(ipam, service, vip))
}

/// Returns why a copy must not use `vip`, which the provider of another cluster has chosen.
fn cause_of_loss(
    service: &Service,
    pools: &Pools,
    record: &AllocationRecord,
    vip: Vip,
) -> Option<&'static str> {
    if !record.is_from_pool || pools.covers(vip) {
        return None;
    }
    // Nodes forget their finding together with a refused address.
    if service.was_refused(vip) {
        return Some("no pool of this cluster has it");
    }
    // A recovery may bring the ConfigMap last.
    if pools.is_empty() {
        return None;
    }
    if service.ready().and_then(Ready::occupied_address) == Some(vip) {
        return Some("another host answers for it");
    }
    let outside = service.outside_pools().filter(|it| it.vips.contains(&vip))?;
    Some(match outside.finding {
        AddressFinding::Routed => "its route would take traffic from the cluster that has its pool",
        AddressFinding::OutsideSubnets => "it is in no subnet of the nodes",
    })
}

/// Returns the record of a refused Service if that is a copy. It remains one while an edit of it is refused.
fn record_of_refused_copy(ipam: &IpamState, known: &KnownService) -> Option<AllocationRecord> {
    if ipam.cloud.is_some() || !ipam.plan.refusals.contains_key(&known.service.key) {
        return None;
    }
    known.service.allocation_record().filter(|record| is_of_unchecked_copy(record, known.arrival))
}

/// Returns the change of the record by which the next provider knows a refused copy for one.
pub(crate) fn refused_copy_edit(ipam: &IpamState, known: &KnownService) -> Edit<String> {
    // The next apply of an exported Service would undo the change.
    if known.service.options.applied.record {
        return Edit::Keep;
    }
    let Some(before) = record_of_refused_copy(ipam, known) else { return Edit::Keep };
    if before.marks_unchecked_copy() {
        return Edit::Keep;
    }
    let record =
        AllocationRecord { awaits_check: true, request: UserRequest::Unrecorded, ..before };
    record.format().map_or(Edit::Keep, Edit::Set)
}

/// Returns whether nodes must not announce `vip`, while a copy waits for another address in its place.
pub(crate) fn is_lost_by_copy(ipam: &IpamState, known: &KnownService, vip: Vip) -> bool {
    let (Some(record), Some(pools)) = (record_of_refused_copy(ipam, known), &ipam.pools) else {
        return false;
    };
    let service = &known.service;
    // A typing error in the ConfigMap neither starts nor ends an announcement.
    let is_certain = service.was_refused(vip) || is_in_pool_for(pools, service, vip).is_ok();
    if !is_certain || !record.has(vip) || known.arrival == Arrival::AppliedAgain {
        return false;
    }
    // Nodes would give it the address of its original as soon as that is out of the status for a moment.
    let is_beside_original = pools.covers(vip)
        && !service.has_in_status(vip)
        && conflict_refusal_for(ipam, known, &[vip], None).is_some();
    is_beside_original || cause_of_loss(service, pools, &record, vip).is_some()
}

/// Refuses while an invalid pool may be meant to have `vip`: a typing error must not change an address.
fn is_in_pool_for(pools: &Pools, service: &Service, vip: Vip) -> Result<bool, Refusal> {
    match pools.admits_address(service, vip) {
        Some(is_admitted) => Ok(is_admitted),
        None => match fault_that_may_hide(pools, service, vip) {
            Some(error) => Err(invalid_pool_refusal(error)),
            None => Ok(false),
        },
    }
}

fn is_placed(ipam: &IpamState, service: &Service, vip: Vip) -> bool {
    place(service, &[vip], &ipam.known_pools, Modes::default()).is_ok()
}

fn verdict_outside_pools(ipam: &IpamState, service: &Service, vip: Vip) -> Verdict {
    if !is_placed(ipam, service, vip) {
        return Verdict::Fails("its pool is missing, or is for other namespaces".to_owned());
    }
    verdict_of_nodes(service, vip)
}

/// Only the nodes know their subnets. The owner writes the condition together with the status, so a
/// condition that is true is about `vip` only once the status has that.
fn verdict_of_nodes(service: &Service, vip: Vip) -> Verdict {
    let Some(ready) = service.ready() else { return Verdict::Unknown };
    match (ready.problem().and_then(Problem::known_reason), service.has_in_status(vip)) {
        (Some(Reason::OutsideSubnets), true) => {
            Verdict::Fails("it is in no subnet of the nodes".to_owned())
        }
        (Some(Reason::AddressTaken), false) => {
            Verdict::Fails(format!("the nodes refuse it ({})", Reason::AddressTaken))
        }
        // The condition shows only one reason, and a worse one hides `OutsideSubnets`.
        (Some(reason), _) if Impact::of(reason) == Impact::ClientsFail => Verdict::Unknown,
        (_, true) if ready.is_true() => Verdict::Works,
        _ => Verdict::Unknown,
    }
}

/// The status alone may still have the address from before the request for DHCP.
fn has_lease(service: &Service, family: Family) -> bool {
    service.options.dhcp.as_ref().is_some_and(|dhcp| dhcp.record.is_some())
        && service.ingress.iter().any(|entry| Family::of(entry.ip) == family)
}

/// Returns a Service of the same namespace that asks for `vip`, and cannot have it beside `holder`.
fn requester_of<'a>(
    ipam: &'a IpamState,
    pools: &Pools,
    holder: &Service,
    vip: Vip,
) -> Option<&'a ServiceKey> {
    let others = ipam.in_use.holders(vip).filter(|key| **key != holder.key);
    for other in others.filter_map(|key| ipam.services.get(key)) {
        let key = &other.service.key;
        let refusal = ipam.plan.refusals.get(key).map(|refusal| refusal.reason);
        // A Service that shares the address and has gained a port does not ask for it. Nor does a copy.
        if key.namespace == holder.key.namespace
            && refusal == Some(Reason::StaticConflict)
            && !other.service.has_in_allocation_record(vip)
            && asks_for(other, pools, vip)
            && !port_overlaps(holder, &other.service, false).is_empty()
            && admission_refusal(ipam, other, vip).is_none()
        {
            return Some(key);
        }
    }
    None
}
