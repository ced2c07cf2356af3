//! Tells a user's request for an address from what the provider has written into the same two fields.

use crate::state::allocation_record::{confirmed_record, spec_agrees};
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::request::metallb_ips;
use crate::state::service_write::{Edit, ServiceWrite};
use types::address::{AddressRequest, parse_address_list};
use types::allocation_record::{AllocationRecord, UserRequest};
use types::kubernetes::Service;

/// Returns the record of a Service with addresses that no user asks for: it was restored or copied, or
/// its request was removed. `None` for any other Service.
pub(crate) fn unrequested_addresses(known: &KnownService) -> Option<AllocationRecord> {
    let service = &known.service;
    let spec = service.load_balancer_ip.as_deref();
    // Without both fields, a Service is decided like a new one.
    let mut stored = if is_blank(service.loadbalancer_ips.as_deref()) && !is_blank(spec) {
        service.allocation_record()?
    } else {
        confirmed_record(service)?
    };
    if !spec_agrees(spec, &stored.addresses) {
        return None;
    }
    // Whoever has created a copy is the manager of all its fields, and has asked for none.
    if known.is_unchecked_copy() {
        stored.is_from_pool = true;
        stored.request = UserRequest::Unrecorded;
        stored.awaits_check = true;
        return Some(stored);
    }
    if stored.request == UserRequest::Unrecorded
        || has_user_field(service, &ServiceWrite::unchanged(service))
        || is_in_another_field(service, &stored.addresses)
    {
        return None;
    }
    stored.awaits_check |= stored.request == UserRequest::Present;
    stored.request = UserRequest::Removed;
    Some(stored)
}

/// Returns the addresses that a user had asked for, for a Service that has lost both fields.
pub(crate) fn removed_request(service: &Service) -> Option<Vec<AddressRequest>> {
    let stored = service.allocation_record()?;
    let was_requested = !stored.is_from_pool || stored.request != UserRequest::Unrecorded;
    if !was_requested || is_in_another_field(service, &stored.addresses) {
        return None;
    }
    Some(stored.addresses)
}

/// Notes in `chosen` whether a user asks for its addresses after `write`, so that the removal of that
/// request is recognised later.
pub(crate) fn record_user_request(
    service: &Service,
    write: &ServiceWrite,
    chosen: &mut AllocationRecord,
) {
    // The next apply would undo the change, or conflict with it.
    if service.options.applied.record {
        return;
    }
    let has_provider_field = !service.options.by_provider.is_empty()
        || changes(&write.annotation, service.loadbalancer_ips.as_deref())
        || changes(&write.load_balancer_ip, service.load_balancer_ip.as_deref());
    if has_provider_field && has_user_field(service, write) {
        chosen.request = UserRequest::Present;
    } else if chosen.request == UserRequest::Present && has_provider_field {
        // The provider has taken the field over, as by adding a family. That is no removal.
        chosen.request = UserRequest::Unrecorded;
    }
}

/// Returns whether one of the two fields has a value of a user after `write`.
fn has_user_field(service: &Service, write: &ServiceWrite) -> bool {
    let annotation = service.loadbalancer_ips.as_deref();
    if !is_blank(annotation)
        && !service.has_annotation_of_provider()
        && !changes(&write.annotation, annotation)
    {
        return true;
    }
    let spec = service.load_balancer_ip.as_deref();
    !is_blank(spec) && !service.has_spec_of_provider() && !changes(&write.load_balancer_ip, spec)
}

/// Returns whether `spec.externalIPs` or the annotation of MetalLB asks for one of `addresses`.
fn is_in_another_field(service: &Service, addresses: &[AddressRequest]) -> bool {
    let of_metallb = metallb_ips(service).and_then(|it| parse_address_list(&it.value).ok());
    of_metallb.iter().flatten().any(|address| addresses.contains(address))
        || requested_vips(addresses).any(|vip| service.options.external_ips.contains(&vip))
}

fn changes(edit: &Edit<String>, value: Option<&str>) -> bool {
    match edit {
        Edit::Keep => false,
        Edit::Set(new) => value != Some(new),
        Edit::Remove => value.is_some(),
    }
}

/// Returns whether an address field is absent, or has nothing but commas and spaces.
pub(crate) fn is_blank(field: Option<&str>) -> bool {
    parse_address_list(field.unwrap_or_default()).is_ok_and(|addresses| addresses.is_empty())
}
