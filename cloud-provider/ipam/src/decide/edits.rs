//! Decides for a Service that has addresses in its annotation, and completes the edits of its user: the
//! two address fields follow each other, and the addresses follow the families.
//!
//! An edit is a difference between the Service and its [`AllocationRecord`], never one between two
//! versions in the watch. A field that an applied manifest has is not changed.

use crate::decide::allocate::{Allocation, allocate};
use crate::decide::decision::ServiceDecision;
use crate::decide::moves::{add_allocation_annotations, decide_move};
use crate::decide::occupied_addresses::decide_replacement;
use crate::decide::outside_pool::may_have_left_pool;
use crate::decide::requested::check_requested;
use crate::decide::unrequested::note_check;
use crate::decide::wanted::{Request, read_request};
use crate::state::IpamState;
use crate::state::address_origin::{AddressOrigin, accepted_record};
use crate::state::allocation_record::{external_ips_hash, missing_family, spec_agrees};
use crate::state::fencing::has_no_late_writes;
use crate::state::known_service::{KnownService, annotated_vips, requested_vips};
use crate::state::refusal::RefusalWithShortage;
use crate::state::service_write::{Edit, ServiceWrite, has_finalizer};
use crate::state::wait_queues::Shortage;
use types::address::{AddressRequest, format_address_list};
use types::allocation_record::AllocationRecord;
use types::kubernetes::{FamilyPolicy, Service};

/// Decides for a Service whose annotation is not blank and has no DNS name.
pub(crate) fn decide_with_annotation(
    ipam: &IpamState,
    known: &KnownService,
) -> Result<ServiceDecision, RefusalWithShortage> {
    let service = &known.service;
    let Request { mut wanted, is_final } = read_request(known)?;
    if !is_final && let Some(decision) = decide_move(ipam, known, &wanted.addresses)? {
        return Ok(decision);
    }
    if !is_final && let Some(decision) = decide_replacement(ipam, known) {
        return Ok(decision);
    }
    check_requested(ipam, known, &wanted.addresses)?;
    // Note the current `spec.externalIPs`. An edit of it that has not moved the Service now must not move
    // it later, as after an edit of the pools.
    wanted.external_ips = external_ips_hash(service);
    let mut write = ServiceWrite::adopt(service);
    // A controller that keeps removing the record removes the label, too, so do not write it again. The
    // finalizer rules out `kubectl replace`, which would have removed that as well.
    if known.keeps_losing_record() && has_finalizer(service) {
        write.label = Edit::Keep;
    }
    match add_missing_family(ipam, known, &wanted) {
        // The Service was stored without that family, and an upgrade changes no address.
        Ok(Some(_))
            if matches!(known.origin(), AddressOrigin::New | AddressOrigin::OlderVersion(_)) =>
        {
            wanted.omitted_family = missing_family(service, &wanted.addresses);
        }
        Ok(Some(Allocation { addresses, pool })) => {
            wanted.addresses = addresses;
            write.pool = pool;
        }
        Ok(None) if wanted.addresses.is_empty() => return Ok(ServiceDecision::PoolsUnknown),
        Ok(None) => {}
        Err(_)
            if service.family_policy == FamilyPolicy::PreferDualStack
                && !wanted.addresses.is_empty() => {}
        Err(refusal) => return Err(refusal),
    }
    let addresses = wanted.addresses.clone();
    if has_outdated_spec(service, &addresses) {
        write.copy_to_load_balancer_ip(service, &addresses);
    }
    // An annotation with the right addresses stays as the user has spelled it.
    if service.requested_addresses().as_ref() != Ok(&addresses) {
        write.annotation = Edit::Set(format_address_list(&addresses));
    }
    note_check(ipam, known, &mut wanted);
    add_allocation_annotations(ipam, &mut write, known, wanted);
    if !write.is_needed() {
        return Ok(ServiceDecision::UpToDate(addresses));
    }
    let annotated = annotated_vips(service);
    let adds_address = requested_vips(&addresses).any(|vip| !annotated.contains(&vip));
    if adds_address && has_no_late_writes(service) {
        // The fence annotation tells the next leader that a write may be in flight.
        return Ok(ServiceDecision::Write(ServiceWrite::fence(service), addresses));
    }
    Ok(ServiceDecision::Write(write, addresses))
}

/// Returns the `wanted` addresses and one of the missing family. `None` if none is to be added, or the
/// pools are not known yet.
fn add_missing_family(
    ipam: &IpamState,
    known: &KnownService,
    wanted: &AllocationRecord,
) -> Result<Option<Allocation>, RefusalWithShortage> {
    let Some(pools) = &ipam.pools else { return Ok(None) };
    if !wanted.addresses.is_empty() {
        let missing = missing_family(&known.service, &wanted.addresses);
        if missing.is_none()
            || missing == wanted.omitted_family
            || known.service.options.applied.annotation
        {
            return Ok(None);
        }
        // Both families come from one pool, and another one may be on another network.
        if may_have_left_pool(ipam, &known.service, wanted, pools) {
            return Ok(None);
        }
    }
    allocate(ipam, known, pools, &wanted.addresses).map(Some)
}

/// Returns what a Service with `PreferDualStack` waits for while it is up to date with one family.
pub(crate) fn second_family_shortage(ipam: &IpamState, known: &KnownService) -> Option<Shortage> {
    if known.service.family_policy != FamilyPolicy::PreferDualStack {
        return None;
    }
    let current = accepted_record(&known.service)?;
    add_missing_family(ipam, known, &current).err()?.shortage.map(|shortage| *shortage)
}

/// Returns whether `spec.loadBalancerIP` only repeats a former address, and none of `addresses`.
fn has_outdated_spec(service: &Service, addresses: &[AddressRequest]) -> bool {
    let spec = service.load_balancer_ip.as_deref();
    if spec_agrees(spec, addresses) {
        return false;
    }
    let former = accepted_record(service).or(service.allocation_record());
    service.options.by_provider.load_balancer_ip
        || former.is_some_and(|former| spec_agrees(spec, &former.addresses))
}
