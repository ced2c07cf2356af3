//! The rule for an address that no user asks for: the Service keeps it if it can work, and otherwise
//! gets one from its pool. That is checked once, so that a later outage renumbers nothing.

use crate::decide::admission::{admission_refusal, fault_that_may_hide};
use crate::decide::allocate::allocate_from_any_pool;
use crate::decide::conflict::port_overlaps;
use crate::decide::decision::ServiceDecision;
use crate::decide::moves::{move_target, move_to};
use crate::decide::requested::check_requested;
use crate::decide::user_request::{removed_request, unrequested_addresses};
use crate::state::IpamState;
use crate::state::known_service::{KnownService, Origin, requested_vips};
use crate::state::pool_choice::invalid_pool_refusal;
use crate::state::refusal::{Refusal, RefusalWithShortage};
use crate::state::service_write::ServiceWrite;
use types::address::{AddressRequest, Family, Vip, format_address_list};
use types::allocation_record::{AllocationRecord, UserRequest};
use types::kubernetes::{Service, ServiceKey};
use types::placement::place;
use types::placement::settings::Modes;
use types::pools::Pools;
use types::ready::{Problem, Ready};
use types::reason::Reason;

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
    let Some(current) = replaceable_addresses(ipam, known) else { return Ok(None) };
    let Some(pools) = &ipam.pools else { return Ok(Some(ServiceDecision::PoolsUnknown)) };
    let Verdict::Fails(cause) = check(ipam, known, pools, &current)? else { return Ok(None) };
    let allocation = match move_target(ipam, known, pools, &current.addresses)? {
        Some(requested) => requested,
        None => allocate_from_any_pool(ipam, known, pools)?,
    };
    let old = format_address_list(&current.addresses);
    let new = match allocation.node_pool() {
        Some(_) => "the addresses of nodes".to_owned(),
        None => format_address_list(&allocation.addresses),
    };
    let history = match current.request {
        UserRequest::Removed => "its request was removed",
        UserRequest::Unrecorded | UserRequest::Present => "it is from a backup or a copy",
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

/// Records that a Service without both fields has lost its request, or warns if it does not get the same
/// addresses again. Leaving neither field is how users ask for an address of the pool.
pub(crate) fn record_removal_of_both_fields(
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
pub(crate) fn record_check(ipam: &IpamState, known: &KnownService, kept: &mut AllocationRecord) {
    // The next apply of an exported Service would undo the change.
    if known.service.options.applied.record && known.origin != Origin::Here {
        return;
    }
    let Some(current) = replaceable_addresses(ipam, known) else {
        kept.awaits_check = false;
        if kept.request == UserRequest::Removed {
            kept.request = UserRequest::Present;
        }
        return;
    };
    kept.is_from_pool = current.is_from_pool;
    kept.request = current.request;
    kept.awaits_check = has_open_check(ipam, known);
}

/// Returns whether a Service has addresses that no user asks for, and that are not known to work.
pub(crate) fn has_open_check(ipam: &IpamState, known: &KnownService) -> bool {
    let (Some(current), Some(pools)) = (replaceable_addresses(ipam, known), &ipam.pools) else {
        return false;
    };
    check(ipam, known, pools, &current) != Ok(Verdict::Works)
}

/// Returns the Services that may have to give an address to the one that was just refused.
pub(crate) fn holders_without_request(ipam: &IpamState, refused: &ServiceKey) -> Vec<ServiceKey> {
    let wanted = ipam.services.get(refused).into_iter().flat_map(|known| &known.held);
    let mut holders = Vec::new();
    for key in wanted.flat_map(|vip| ipam.in_use.holders(*vip)) {
        let holder = ipam.services.get(key);
        if key != refused && holder.is_some_and(|holder| has_recorded_removal(&holder.service)) {
            holders.push(key.clone());
        }
    }
    holders
}

pub(crate) fn has_recorded_removal(service: &Service) -> bool {
    service.allocation_record().is_some_and(|stored| stored.request == UserRequest::Removed)
}

fn replaceable_addresses(ipam: &IpamState, known: &KnownService) -> Option<AllocationRecord> {
    // A reservation at a cloud is in no pool, and a new one costs money.
    if ipam.cloud.is_some() {
        return None;
    }
    unrequested_addresses(known)
}

fn check(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    current: &AllocationRecord,
) -> Result<Verdict, Refusal> {
    let service = &known.service;
    let is_removed = current.request == UserRequest::Removed;
    let mut addresses = current.addresses.clone();
    addresses.retain(|it| service.families.is_empty() || service.families.contains(&it.family()));
    let vips = Vec::from_iter(requested_vips(&addresses));
    // The removal is recorded first, so that it does not matter which of the two Services is decided first.
    if is_removed
        && has_recorded_removal(service)
        && let Some(other) = vips.iter().find_map(|vip| requester_of(ipam, service, *vip))
    {
        return Ok(Verdict::Fails(format!("the Service {other} asks for it")));
    }
    // The manifest of a copy may have the annotation, which then does not follow the families.
    if addresses.is_empty() || (!is_removed && addresses != current.addresses) {
        return Ok(Verdict::Fails("the Service lacks its address family".to_owned()));
    }
    if !current.awaits_check {
        return Ok(Verdict::Works);
    }
    let mut verdict = Verdict::Works;
    for address in &addresses {
        verdict = verdict.max(match *address {
            AddressRequest::Vip(vip) => check_vip(ipam, known, pools, vip, is_removed)?,
            // A copy has had no time to ask for its lease.
            AddressRequest::Dhcp(family) if is_removed && !has_lease(service, family) => {
                Verdict::Fails("no DHCP server has answered".to_owned())
            }
            AddressRequest::Dhcp(_) => Verdict::Works,
        });
    }
    // A port that is added while the check is open is refused like that of any other Service.
    if known.new_ports.is_empty()
        && let Err(refusal) = check_requested(ipam, known, &addresses)
    {
        return Ok(Verdict::Fails(format!("the Service may not have it ({})", refusal.reason)));
    }
    Ok(verdict)
}

fn check_vip(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    vip: Vip,
    is_removed: bool,
) -> Result<Verdict, Refusal> {
    let service = &known.service;
    let is_admitted = pools.admits_address(service, vip);
    // A typing error in the ConfigMap must not change an address.
    if is_admitted.is_none()
        && let Some(error) = fault_that_may_hide(pools, service, vip)
    {
        return Err(invalid_pool_refusal(error));
    }
    // For a copy, that host may be a node of the old cluster, which is about to be shut down.
    if is_removed && service.ready().and_then(Ready::occupied_address) == Some(vip) {
        return Ok(Verdict::Fails("another host answers for it".to_owned()));
    }
    // Another address of the pool would be on the same network. GitOps would undo a second replacement.
    if is_admitted == Some(true) || known.origin == Origin::AppliedAgain {
        let may_be_occupied = is_removed && !service.has_in_status(vip);
        return Ok(if may_be_occupied { Verdict::Unknown } else { Verdict::Works });
    }
    if place(service, &[vip], &ipam.known_pools, Modes::default()).is_err() {
        return Ok(Verdict::Fails("its pool is missing, or is for other namespaces".to_owned()));
    }
    Ok(verdict_of_nodes(service, vip))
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
        // The condition shows only one reason, and each of these three would hide `OutsideSubnets`.
        (Some(Reason::UpdateUndone | Reason::MissingRights | Reason::AddressConflict), _) => {
            Verdict::Unknown
        }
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
fn requester_of<'a>(ipam: &'a IpamState, holder: &Service, vip: Vip) -> Option<&'a ServiceKey> {
    let others = ipam.in_use.holders(vip).filter(|key| **key != holder.key);
    for other in others.filter_map(|key| ipam.services.get(key)) {
        let key = &other.service.key;
        let refusal = ipam.plan.refusals.get(key).map(|refusal| refusal.reason);
        // A Service that shares the address and has gained a port does not ask for it. Nor does a copy.
        if key.namespace == holder.key.namespace
            && refusal == Some(Reason::StaticConflict)
            && !other.service.has_in_allocation_record(vip)
            && !port_overlaps(holder, &other.service, false).is_empty()
            && admission_refusal(ipam, other, vip).is_none()
        {
            return Some(key);
        }
    }
    None
}
