//! Moves a Service to other addresses after an edit of its request, and writes the annotations that this depends on.

use crate::decide::allocate::{Allocation, allocate_from_any_pool};
use crate::decide::decision::ServiceDecision;
use crate::decide::external_ips::has_edited_external_ips;
use crate::decide::requested::{external_addresses, metallb_addresses};
use crate::decide::user_request::note_user_request;
use crate::decide::wanted::has_fixed_address;
use crate::state::IpamState;
use crate::state::address_origin::{accepted_record, has_edited_annotation};
use crate::state::allocation_record::{missing_family, record_for_allocation, spec_agrees};
use crate::state::fencing::has_no_late_writes;
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::pool_choice::{pool_of, requested_pool};
use crate::state::refusal::RefusalWithShortage;
use crate::state::request::{
    NO_REQUEST, allocated_from, current_request, noted_request, pool_request,
    request_without_own_pool,
};
use crate::state::service_write::{Edit, ServiceWrite, has_finalizer};
use types::address::{AddressRequest, format_address_list};
use types::allocation_record::AllocationRecord;
use types::kubernetes::Service;
use types::pools::{Pools, pool_name};

/// Decides for a Service that has the addresses `current`; `None` if it does not move. A refusal writes nothing, so the
/// Service keeps these until there are new ones.
pub(crate) fn decide_move(
    ipam: &IpamState,
    known: &KnownService,
    current: &[AddressRequest],
) -> Result<Option<ServiceDecision>, RefusalWithShortage> {
    let service = &known.service;
    let is_edited = known.has_edited_request() || has_edited_external_ips(service);
    if !is_edited || has_fixed_address(known) {
        return Ok(None);
    }
    let Some(pools) = &ipam.pools else { return Ok(Some(ServiceDecision::PoolsUnknown)) };
    let Some(allocation) = move_target(ipam, known, pools, current)? else {
        return Ok(None);
    };
    Ok(Some(move_to(ipam, known, allocation)))
}

/// Returns the next write that gives a Service the addresses of `allocation` in place of its own.
pub(crate) fn move_to(
    ipam: &IpamState,
    known: &KnownService,
    allocation: Allocation,
) -> ServiceDecision {
    let service = &known.service;
    // Without addresses of its own, the Service is decided again as a new one.
    if allocation.node_pool().is_some() {
        let write = ServiceWrite::remove_addresses(service);
        return ServiceDecision::Write(write, Vec::new());
    }
    let chosen = record_for_allocation(service, &allocation.addresses, allocation.pool.is_some());
    let Allocation { addresses, pool } = allocation;
    if has_no_late_writes(service) {
        // The fence annotation tells the next leader that a write may be in flight.
        return ServiceDecision::Write(ServiceWrite::fence(service), addresses);
    }
    let mut write = ServiceWrite { pool, ..ServiceWrite::adopt(service) };
    write.annotation = Edit::Set(format_address_list(&addresses));
    write.copy_to_load_balancer_ip(service, &addresses);
    // The manifest of a copy has this field only because a provider once wrote it.
    if known.is_unchecked_copy()
        && write.resulting_spec(service).is_some()
        && let Some(first) = addresses.first()
    {
        write.load_balancer_ip = Edit::Set(first.to_string());
    }
    add_allocation_annotations(ipam, &mut write, known, chosen);
    ServiceDecision::Write(write, addresses)
}

pub(crate) fn move_target(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    current: &[AddressRequest],
) -> Result<Option<Allocation>, RefusalWithShortage> {
    let service = &known.service;
    let mut other_pool = None;
    if known.has_edited_request() {
        let requested = metallb_addresses(ipam, known, pools)?;
        if !requested.is_empty() {
            return Ok(Some(Allocation::requested(&requested)));
        }
        other_pool = requested_pool(pools, service)?.filter(|pool| {
            !current.iter().all(|address| address.vip().is_some_and(|vip| pool.covers(vip)))
        });
    }
    if other_pool.is_some() || has_edited_external_ips(service) {
        let external = external_addresses(ipam, known, pools)?;
        if !external.is_empty() && external != current {
            return Ok(Some(Allocation::requested(&external)));
        }
    }
    match other_pool {
        Some(_) => allocate_from_any_pool(ipam, known, pools).map(Some),
        None => Ok(None),
    }
}

/// Returns the former request of a replaced Service that gets `addresses` back, if its manifest has
/// another request.
pub(crate) fn request_to_move_from(
    ipam: &IpamState,
    known: &KnownService,
    addresses: &[AddressRequest],
) -> Option<String> {
    let service = &known.service;
    if known.request_before_replacement.is_some() && known.has_edited_request() {
        return known.former_request();
    }
    // Whether or not this provider has seen the replacement, it finds an address of another pool in
    // the status.
    let requested = ipam.pools.as_ref()?.named(pool_request(service)?.name);
    let is_elsewhere = |vip| !matches!(requested, Some(Ok(pool)) if pool.covers(vip));
    if requested_vips(addresses).any(|vip| service.has_in_status(vip) && is_elsewhere(vip)) {
        return request_without_own_pool(service);
    }
    None
}

/// Adds to `write` how the addresses were `chosen`, which pool they are from, and which request they
/// are for.
pub(crate) fn add_allocation_annotations(
    ipam: &IpamState,
    write: &mut ServiceWrite,
    known: &KnownService,
    mut chosen: AllocationRecord,
) {
    let service = &known.service;
    chosen.ignores_spec = !spec_agrees(write.resulting_spec(service), &chosen.addresses);
    note_user_request(service, write, &mut chosen);
    if chosen.omitted_family != missing_family(service, &chosen.addresses) {
        chosen.omitted_family = None;
    }
    let has_record = service.options.allocation_record.is_some();
    if has_record && service.allocation_record().as_ref() != Some(&chosen) {
        write.record = chosen.format().map_or(Edit::Remove, Edit::Set);
    }
    if !has_record && gets_first_record(known, write) {
        write.record = chosen.format().map_or(Edit::Keep, Edit::Set);
    }
    if write.is_needed() || allocated_from(service).is_some() {
        write.allocated_from = allocated_from_edit(ipam, write, service, &chosen.addresses);
    }
    let current = current_request(service);
    let is_outdated = known.former_request().is_some_and(|former| former != current);
    let is_missing = noted_request(service).unwrap_or(NO_REQUEST) != current;
    if is_outdated || (is_missing && write.is_needed()) {
        write.allocated_for = Edit::Set(current);
    }
}

/// Returns whether the Service names a pool that `addresses` are not from.
pub(crate) fn names_outdated_pool(
    ipam: &IpamState,
    service: &Service,
    addresses: &[AddressRequest],
) -> bool {
    allocated_from(service).is_some()
        && allocated_from_edit(ipam, &ServiceWrite::unchanged(service), service, addresses)
            != Edit::Keep
}

fn allocated_from_edit(
    ipam: &IpamState,
    write: &ServiceWrite,
    service: &Service,
    addresses: &[AddressRequest],
) -> Edit<String> {
    let noted = allocated_from(service);
    let Some(pools) = &ipam.pools else { return Edit::Keep };
    // Without named pools, the namespace already tells the pool.
    if noted.is_none() && !pools.has_named() {
        return Edit::Keep;
    }
    let found = requested_vips(addresses).filter_map(|vip| pool_of(pools, service, vip));
    let keys = found.map(|pool| pool.key.as_str()).chain(write.pool.as_deref());
    let names: Vec<_> = keys.map(|key| pool_name(key).unwrap_or(key)).collect();
    if noted.is_some_and(|noted| names.contains(&noted)) {
        return Edit::Keep;
    }
    if let Some(name) = names.first() {
        return Edit::Set((*name).to_owned());
    }
    let Some(noted) = noted else { return Edit::Keep };
    // Where nothing shows whether the annotation was edited, the pool has to confirm its name.
    let is_disproved = accepted_record(service).is_none()
        && matches!(pools.named(noted).or(pools.get(noted)), Some(Ok(_)));
    if write.annotation != Edit::Keep || has_edited_annotation(service) || is_disproved {
        return Edit::Remove;
    }
    // The pool is smaller, invalid or gone, but the address is still from there.
    Edit::Keep
}

/// Returns whether a Service without a record gets one with `write`, which may have no other change.
fn gets_first_record(known: &KnownService, write: &ServiceWrite) -> bool {
    let service = &known.service;
    // A Service that the original provider has served gets only what it lacks.
    if has_finalizer(service)
        && !service.is_managed
        && write.annotation == Edit::Keep
        && !known.has_lost_record()
    {
        return false;
    }
    let is_from_older_version =
        service.options.by_provider.annotation || noted_request(service).is_some();
    write.is_needed() || (is_from_older_version && !known.keeps_losing_record())
}
