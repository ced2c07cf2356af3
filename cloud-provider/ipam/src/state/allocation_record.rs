//! Makes the [`AllocationRecord`] for the addresses that a Service gets.

use crate::state::request::metallb_ips;
use crate::state::sharing_keys::sharing_key;
use types::address::{AddressRequest, Family, format_address_list, parse_address_list};
use types::allocation_record::AllocationRecord;
use types::hash::hash64;
use types::kubernetes::{FamilyPolicy, Service};

/// Returns the value by which an edit of `spec.externalIPs` is recognised; 0 if it is empty.
pub(crate) fn external_ips_hash(service: &Service) -> u32 {
    let mut listed = service.options.external_ips.to_vec();
    if listed.is_empty() {
        return 0;
    }
    listed.sort_unstable();
    let requests: Vec<_> = listed.into_iter().map(AddressRequest::Vip).collect();
    short_hash(&format_address_list(&requests)).max(1)
}

/// Returns the record for `addresses` that the user has chosen.
pub(crate) fn record_for_request(
    service: &Service,
    addresses: &[AddressRequest],
) -> AllocationRecord {
    AllocationRecord {
        addresses: addresses.to_vec(),
        omitted_family: missing_family(service, addresses),
        sharing_key: sharing_key_hash(service),
        external_ips: external_ips_hash(service),
        ..AllocationRecord::default()
    }
}

/// Returns the record for `addresses` that the provider has decided on.
pub(crate) fn record_for_allocation(
    service: &Service,
    addresses: &[AddressRequest],
    is_from_pool: bool,
) -> AllocationRecord {
    if is_from_pool {
        return record_for_pool(service, addresses);
    }
    // The annotation of MetalLB takes precedence, also where it has the same addresses.
    let is_listed = |address: &AddressRequest| {
        address.vip().is_some_and(|vip| service.options.external_ips.contains(&vip))
    };
    let is_external = metallb_ips(service).is_none() && addresses.iter().all(is_listed);
    AllocationRecord { is_external, ..record_for_request(service, addresses) }
}

/// Returns the record for `addresses` that are taken from a pool, or adopted from the status.
pub(crate) fn record_for_pool(service: &Service, addresses: &[AddressRequest]) -> AllocationRecord {
    let mut record = AllocationRecord {
        addresses: addresses.to_vec(),
        is_from_pool: true,
        ..AllocationRecord::default()
    };
    record.external_ips = external_ips_hash(service);
    // `kubectl replace` may have changed the sharing key and the labels since an address in the status
    // was chosen.
    let is_adopted =
        addresses.iter().filter_map(|address| address.vip()).any(|vip| service.has_in_status(vip));
    if !is_adopted {
        record.labels = labels_hash(service);
    }
    // Under MetalLB, Services often have the same sharing key although they cannot all share an address.
    let allocation = service.options.allocation.as_deref();
    if !is_adopted || allocation.is_none_or(|options| options.sharing_key.is_none()) {
        record.sharing_key = sharing_key_hash(service);
    }
    record
}

/// Returns whether `spec`, a value of `spec.loadBalancerIP`, asks for nothing but `addresses`.
pub(crate) fn spec_agrees(spec: Option<&str>, addresses: &[AddressRequest]) -> bool {
    parse_address_list(spec.unwrap_or_default())
        .is_ok_and(|specified| specified.iter().all(|address| addresses.contains(address)))
}

/// Returns a family that a dual-stack Service has and `addresses` lack.
pub(crate) fn missing_family(service: &Service, addresses: &[AddressRequest]) -> Option<Family> {
    if service.family_policy == FamilyPolicy::SingleStack {
        return None;
    }
    let mut families = service.families.iter().copied();
    families.find(|family| addresses.iter().all(|address| address.family() != *family))
}

pub(crate) fn sharing_key_hash(service: &Service) -> Option<u32> {
    sharing_key(service).map(short_hash)
}

pub(crate) fn labels_hash(service: &Service) -> Option<u32> {
    let labels = &service.options.labels;
    if labels.is_empty() {
        return None;
    }
    let pairs: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    Some(short_hash(&pairs.join(",")))
}

/// A collision only costs a warning, or hides an edit.
pub(crate) fn short_hash(text: &str) -> u32 {
    u32::try_from(hash64(text.as_bytes()) >> 32).unwrap_or_default()
}
