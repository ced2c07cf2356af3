//! Checks the addresses that a Service requests, in whichever field.

use crate::decide::admission::admission_refusal;
use crate::decide::allocate::{AddressField, parse_requested_addresses};
use crate::decide::conflict::conflict_refusal_for;
use crate::decide::external_ips;
use crate::decide::external_ips::counting_addresses;
use crate::decide::wanted::{check_metallb_pool, wanted_vips};
use crate::state::IpamState;
use crate::state::known_service::{KnownService, annotated_vips, requested_vips};
use crate::state::refusal::Refusal;
use crate::state::request::metallb_ips;
use types::address::{AddressRequest, Vip};
use types::allocation::MetalLbAnnotation;
use types::annotations::{LOADBALANCER_IPS, POOL};
use types::kubernetes::ServiceKey;
use types::limits::{MAX_ADDRESS_PORTS, MAX_ADDRESSES, check_limit};
use types::placement::known_pools::Obstacle;
use types::placement::place;
use types::placement::settings::Modes;
use types::pools::{NAMED_POOL_PREFIX, Pools};
use types::reason::Reason;
use types::renumbering::with_command;

/// Checks requested addresses against the isolation of tenants, the rules of their pools, and other holders.
pub(crate) fn check_requested(
    ipam: &IpamState,
    known: &KnownService,
    addresses: &[AddressRequest],
) -> Result<(), Refusal> {
    let vips: Vec<Vip> = requested_vips(addresses).collect();
    let Err(mut refusal) = check_vips(ipam, known, &vips, None) else { return Ok(()) };
    let mut holders = vips
        .iter()
        .flat_map(|vip| ipam.in_use.holders(*vip))
        .filter_map(|key| ipam.services.get(key));
    if holders.any(|other| can_exchange(ipam, known, &vips, other)) {
        return Ok(());
    }
    // A refused move leaves the Service on the address that it has, which is not dead.
    let named = known.service.requested_addresses().unwrap_or_default();
    if matches!(refusal.reason, Reason::StaticConflict | Reason::NotAllowed)
        && addresses.iter().all(|address| named.contains(address))
    {
        refusal.message = with_command(&refusal.message, &known.service, ipam.pools.as_ref());
    }
    Err(refusal)
}

/// The Service `leaving` does not count as a holder.
fn check_vips(
    ipam: &IpamState,
    known: &KnownService,
    vips: &[Vip],
    leaving: Option<&ServiceKey>,
) -> Result<(), Refusal> {
    if let Some(refusal) = vips.iter().find_map(|vip| admission_refusal(ipam, known, *vip)) {
        return Err(refusal);
    }
    // Nodes report what is in the annotation already. The provider must not write what they refuse.
    let annotated = annotated_vips(&known.service);
    if vips.iter().any(|vip| !annotated.contains(vip))
        && let Err(Obstacle::SeveralPools { vip, pool, other }) =
            place(&known.service, vips, &ipam.known_pools, Modes::default())
    {
        let message = format!(
            "nodes would not announce {vip} of {NAMED_POOL_PREFIX}{pool} together with {other}: put addresses of one pool into the annotation {LOADBALANCER_IPS}, or set the annotation {POOL}"
        );
        return Err(Refusal::new(Reason::StaticInvalid, message));
    }
    conflict_refusal_for(ipam, known, vips, leaving).map_or(Ok(()), Err)
}

/// Returns whether the Service that wants `vips` and the `other` one only wait for each other. Both
/// requests have to be valid, or one Service would move onto an address that the other never leaves.
fn can_exchange(
    ipam: &IpamState,
    known: &KnownService,
    vips: &[Vip],
    other: &KnownService,
) -> bool {
    let (service, partner) = (&known.service, &other.service);
    if partner.key == service.key
        || !ipam.is_managed(partner)
        || partner.deleting
        || partner.exceeded_limit.is_some()
    {
        return false;
    }
    let Some(wanted) = ipam.pools.as_ref().and_then(|pools| wanted_vips(other, pools)) else {
        return false;
    };
    wanted.iter().all(|vip| !vips.contains(vip))
        && wanted.iter().any(|vip| annotated_vips(service).contains(vip))
        && check_vips(ipam, known, vips, Some(&partner.key)).is_ok()
        && check_vips(ipam, other, &wanted, Some(&service.key)).is_ok()
}

/// Returns the addresses that the Service gets by the annotation of MetalLB; none if it has no such annotation.
pub(crate) fn metallb_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
) -> Result<Vec<AddressRequest>, Refusal> {
    let Some(annotation) = metallb_ips(&known.service) else { return Ok(Vec::new()) };
    match check_metallb_addresses(ipam, known, pools, annotation) {
        // A Service that has an address loses nothing by waiting, as for an exchange.
        Err(refusal)
            if refusal.reason == Reason::StaticConflict
                && !annotated_vips(&known.service).is_empty() =>
        {
            Err(refusal)
        }
        // Charts with this annotation got an address before there were named pools.
        Err(_) if !pools.has_named() => Ok(Vec::new()),
        checked => checked,
    }
}

pub(crate) fn check_metallb_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    annotation: &MetalLbAnnotation,
) -> Result<Vec<AddressRequest>, Refusal> {
    let service = &known.service;
    let name = &annotation.name;
    let addresses =
        parse_requested_addresses(service, &annotation.value, AddressField::MetalLb(name))?;
    // A conflict makes the holder give way, so it is reported only for a request that is valid otherwise.
    check_metallb_pool(service, pools, name, &addresses)?;
    check_requested(ipam, known, &addresses)?;
    Ok(addresses)
}

/// Returns the addresses that the Service gets by the field; none if it requests none that count.
pub(crate) fn external_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
) -> Result<Vec<AddressRequest>, Refusal> {
    let addresses = counting_addresses(&known.service, pools)?;
    let all_ports = addresses.len().saturating_mul(known.service.ports.len());
    let unit = "ports on all its addresses together";
    check_limit(external_ips::FIELD, addresses.len(), "addresses", MAX_ADDRESSES)
        .and(check_limit("the Service", all_ports, unit, MAX_ADDRESS_PORTS))
        .map_err(|message| Refusal::new(Reason::LimitExceeded, message))?;
    check_requested(ipam, known, &addresses)?;
    Ok(addresses)
}
