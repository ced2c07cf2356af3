//! Makes the [`AllocationRecord`] for the addresses that a Service gets.

use crate::state::request::{allocated_from, metallb_ips};
use crate::state::sharing_keys::sharing_key;
use types::address::{AddressRequest, Family, Vip, format_address_list, parse_address_list};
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

/// Returns the stored record if it is for the addresses that the Service has. Only a difference from
/// this one moves a Service.
pub(crate) fn confirmed_record(service: &Service) -> Option<AllocationRecord> {
    service
        .allocation_record()
        .filter(|stored| listed_addresses(service).as_ref() == Some(&stored.addresses))
}

/// Returns the `confirmed` record, or else one derived from `metadata.managedFields`. `None`: the
/// addresses were edited, or it is not known who wrote them.
pub(crate) fn current_record(service: &Service) -> Option<AllocationRecord> {
    let addresses = listed_addresses(service)?;
    if let Some(record) = confirmed_record(service) {
        return Some(record);
    }
    if !(service.is_managed && service.options.by_provider.annotation) {
        return None;
    }
    let mut record = record_for_request(service, &addresses);
    if looks_chosen_by_provider(service) {
        record.is_from_pool = true;
        record.omitted_family = None;
        record.sharing_key = None;
        // The labels that the Service had when its pool was chosen are unknown, so any labels that select
        // an earlier pool count as a change.
        record.labels = None;
    }
    Some(record)
}

/// Returns whether a provider that wrote the annotation has also chosen its addresses. It then wrote
/// `spec.loadBalancerIP`, too, unless a manifest has that field or the Service came from MetalLB.
fn looks_chosen_by_provider(service: &Service) -> bool {
    let options = &service.options;
    if metallb_ips(service).is_some() {
        return false;
    }
    match service.load_balancer_ip {
        Some(_) => options.by_provider.load_balancer_ip,
        None => options.applied.load_balancer_ip || allocated_from(service).is_some(),
    }
}

/// Returns the addresses in the annotation; `None` if there is none, a DNS name or a typing error.
fn listed_addresses(service: &Service) -> Option<Vec<AddressRequest>> {
    let addresses = parse_address_list(service.loadbalancer_ips.as_deref()?).ok()?;
    if addresses.is_empty() { None } else { Some(addresses) }
}

/// Returns whether the Service shows that a user has put other addresses into its annotation.
pub(crate) fn has_edited_annotation(service: &Service) -> bool {
    let Some(addresses) = listed_addresses(service) else { return false };
    if current_record(service).is_some() {
        return false;
    }
    service.allocation_record().is_some()
        || (service.options.by_provider.load_balancer_ip
            && !spec_agrees(service.load_balancer_ip.as_deref(), &addresses))
}

/// Returns the addresses of a Service with our label, without those that are new by an edit.
pub(crate) fn accepted_vips(service: &Service) -> Vec<Vip> {
    let mut addresses = service.requested_addresses().unwrap_or_default();
    if let Some(record) = current_record(service).or(service.allocation_record()) {
        // After a rollback, 0.4.0 accepts an edit by copying it to the spec, and leaves the record.
        let spec = service
            .load_balancer_ip
            .as_deref()
            .filter(|_| service.options.by_provider.load_balancer_ip);
        let copied = parse_address_list(spec.unwrap_or_default()).unwrap_or_default();
        addresses.retain(|address| record.addresses.contains(address) || copied.contains(address));
    } else if has_edited_annotation(service) {
        addresses.clear();
    }
    addresses.iter().filter_map(|address| address.vip()).collect()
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
