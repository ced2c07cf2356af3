//! Replaces an address that this provider has chosen, and that a node has found to be another host's.
//!
//! An address that was ever in the status stays: clients and DNS may know it, and the other host is then the newcomer. No
//! object shows that afterwards, so only the provider that chose an address replaces it.

use crate::decide::allocate::{Allocation, allocate};
use crate::decide::decision::ServiceDecision;
use crate::decide::moves::move_to;
use crate::decide::unrequested::awaits_check;
use crate::state::IpamState;
use crate::state::address_origin::{AddressOrigin, accepted_record};
use crate::state::free_addresses::Reserver;
use crate::state::known_service::KnownService;
use crate::state::refusal::RefusalWithShortage;
use types::address::{AddressRequest, Vip};
use types::allocation_record::AllocationRecord;

/// Returns the write that replaces an occupied address; `None` if there is none, or no free one.
pub(crate) fn decide_replacement(
    ipam: &IpamState,
    known: &KnownService,
) -> Option<ServiceDecision> {
    Some(move_to(ipam, known, replacement_for(ipam, known)?.ok()?))
}

/// Returns the addresses of the Service with a free one in place of the occupied one. `None` if it keeps them all.
pub(crate) fn replacement_for(
    ipam: &IpamState,
    known: &KnownService,
) -> Option<Result<Allocation, RefusalWithShortage>> {
    let (occupied, current) = occupied_address(ipam, known)?;
    if !ipam.reserved.get(&Reserver::OtherHost)?.contains(&occupied) {
        return None;
    }
    let mut kept = current.addresses.clone();
    kept.retain(|address| address.vip() != Some(occupied));
    let mut allocation = match allocate(ipam, known, ipam.pools.as_ref()?, &kept) {
        Ok(allocation) => allocation,
        Err(refusal) => return Some(Err(refusal)),
    };
    // With `PreferDualStack` the pool may offer only the other family.
    allocation.addresses.iter().find(|address| address.family() == occupied.family())?;
    let position = |address: &AddressRequest| {
        current.addresses.iter().position(|former| former.family() == address.family())
    };
    allocation.addresses.sort_by_key(|address| position(address).unwrap_or(usize::MAX));
    Some(Ok(allocation))
}

/// Returns the address that may be replaced, and the record of all.
pub(crate) fn occupied_address(
    ipam: &IpamState,
    known: &KnownService,
) -> Option<(Vip, AllocationRecord)> {
    let service = &known.service;
    let vip = service.ready()?.occupied_address()?;
    let origin = known.origin();
    if awaits_check(&origin)
        && let AddressOrigin::RequestRemoved(record) = origin
        && record.has(vip)
        && ipam.cloud.is_none()
    {
        return Some((vip, record));
    }
    if !known.never_reported.contains(&vip) || service.options.applied.annotation {
        return None;
    }
    // A Service that has joined a working address stays with it.
    let mut holders = ipam.in_use.holders(vip).filter_map(|key| ipam.services.get(key));
    if holders.any(|holder| holder.service.has_in_status(vip)) {
        return None;
    }
    let current = accepted_record(service)?;
    if !current.is_from_pool || !current.has(vip) {
        return None;
    }
    Some((vip, current))
}
