//! Reads from a Service who wants its addresses. The rules in [`crate::decide`] match on the result, and
//! docs/reference/allocation.md has them as a table.

use crate::state::allocation_record::{record_for_request, spec_agrees};
use crate::state::cloud_needs::requests_nothing;
use crate::state::known_service::requested_vips;
use crate::state::request::{allocated_from, metallb_ips};
use types::address::{AddressRequest, Vip, parse_address_list};
use types::allocation_record::{AllocationRecord, UserRequest};
use types::kubernetes::Service;
use types::ready::Ready;
use types::reason::Reason;

/// Where the addresses in the two address fields of a Service are from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AddressOrigin {
    /// No provider has accepted what the fields have: the Service is new or edited, or both are empty.
    New,
    /// The Service is as a release up to 0.4.0 has stored it. The record is derived from `metadata.managedFields`.
    OlderVersion(AllocationRecord),
    /// A user asks for them.
    Requested(AllocationRecord),
    /// A provider has chosen them from a pool.
    Chosen(AllocationRecord),
    /// A user had asked for them, and only what the provider has written is left.
    RequestRemoved(AllocationRecord),
    /// They came with a backup or a copy of a Service, and are not known to work here.
    Copied(AllocationRecord),
}

/// How a Service came by its allocation record. Only the provider that saw it happen knows that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// A provider of this cluster has written or accepted it, or it is for the user's own choice.
    Here,
    /// It came with the Service from a backup or from another Service.
    Copy,
    /// A manifest has brought it back after its addresses were replaced.
    AppliedAgain,
}

impl AddressOrigin {
    pub(crate) fn read(service: &Service, arrival: Arrival) -> Self {
        let Some(record) = service.allocation_record().filter(|it| is_for_fields(it, service))
        else {
            return derived_record(service).map_or(Self::New, Self::OlderVersion);
        };
        // Another address in the spec is a request, whatever the record says.
        if spec_agrees(service.load_balancer_ip.as_deref(), &record.addresses) {
            // Whoever has created a copy is the manager of all its fields, and has asked for none.
            if is_of_unchecked_copy(&record, arrival) {
                return Self::Copied(record);
            }
            if is_request_removed(service, &record) {
                return Self::RequestRemoved(record);
            }
        }
        if record.is_chosen_by_provider() { Self::Chosen(record) } else { Self::Requested(record) }
    }

    fn into_record(self) -> Option<AllocationRecord> {
        match self {
            Self::New => None,
            Self::OlderVersion(record)
            | Self::Requested(record)
            | Self::Chosen(record)
            | Self::RequestRemoved(record)
            | Self::Copied(record) => Some(record),
        }
    }
}

/// Returns the record of the addresses in the annotation, for rules that do not depend on their origin.
/// `None` if no provider has accepted them.
pub(crate) fn accepted_record(service: &Service) -> Option<AllocationRecord> {
    if is_blank(service.loadbalancer_ips.as_deref()) {
        return None;
    }
    AddressOrigin::read(service, Arrival::Here).into_record()
}

/// Returns whether `record` is for the addresses in the annotation, or else for the one in the spec.
fn is_for_fields(record: &AllocationRecord, service: &Service) -> bool {
    if !is_blank(service.loadbalancer_ips.as_deref()) {
        return listed_addresses(service).as_ref() == Some(&record.addresses);
    }
    let spec = service.load_balancer_ip.as_deref();
    !is_blank(spec) && spec_agrees(spec, &record.addresses)
}

/// Returns whether `record` has come from elsewhere, and its addresses are not known to work here.
pub(crate) fn is_of_unchecked_copy(record: &AllocationRecord, arrival: Arrival) -> bool {
    arrival != Arrival::Here || record.marks_unchecked_copy()
}

fn is_request_removed(service: &Service, record: &AllocationRecord) -> bool {
    // With Helm 3 or `kubectl edit`, moving the request from the spec to the annotation looks the same
    // as removing it.
    let may_have_moved =
        is_blank(service.load_balancer_ip.as_deref()) && !service.options.applied.service;
    record.request != UserRequest::Unrecorded
        && !may_have_moved
        && !has_annotation_of_user(service)
        && !has_spec_of_user(service)
        && !is_in_another_field(service, &record.addresses)
}

pub(crate) fn has_annotation_of_user(service: &Service) -> bool {
    !is_blank(service.loadbalancer_ips.as_deref()) && !service.has_annotation_of_provider()
}

pub(crate) fn has_spec_of_user(service: &Service) -> bool {
    !is_blank(service.load_balancer_ip.as_deref()) && !service.has_spec_of_provider()
}

/// Returns whether `spec.externalIPs` or the annotation of MetalLB asks for one of `addresses`.
pub(crate) fn is_in_another_field(service: &Service, addresses: &[AddressRequest]) -> bool {
    let of_metallb = metallb_ips(service).and_then(|it| parse_address_list(&it.value).ok());
    of_metallb.iter().flatten().any(|address| addresses.contains(address))
        || requested_vips(addresses).any(|vip| service.options.external_ips.contains(&vip))
}

/// Returns whether an address field is absent, or has nothing but commas and spaces.
pub(crate) fn is_blank(field: Option<&str>) -> bool {
    parse_address_list(field.unwrap_or_default()).is_ok_and(|addresses| addresses.is_empty())
}

/// Returns a record for an annotation that a provider has written without one.
fn derived_record(service: &Service) -> Option<AllocationRecord> {
    if !(service.is_managed && service.options.by_provider.annotation) {
        return None;
    }
    let mut record = record_for_request(service, &listed_addresses(service)?);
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

/// Returns the addresses of a Service that has lost both fields, and still has its record.
pub(crate) fn erased_vips(service: &Service) -> Option<Vec<Vip>> {
    if !requests_nothing(service) {
        return None;
    }
    Some(requested_vips(&service.allocation_record()?.addresses).collect())
}

/// Returns whether the condition of a Service says that a provider refuses it.
pub(crate) fn shows_refusal(service: &Service) -> bool {
    let ready = service.ready().filter(|ready| ready.is_from_provider());
    ready.and_then(Ready::problem).is_some_and(|problem| {
        !problem.is(Reason::NoAnnouncer) && !problem.is(Reason::AnnouncerStopped)
    })
}

/// Returns whether the record may be older than another Service that has its addresses now. No annotation
/// confirms it, and the Service has lost both fields, was refused, or is announced on other addresses.
pub(crate) fn may_have_outdated_record(service: &Service) -> bool {
    if !is_blank(service.loadbalancer_ips.as_deref()) {
        return false;
    }
    let Some(record) = service.allocation_record() else { return false };
    let has_moved = !service.ingress.is_empty()
        && !requested_vips(&record.addresses).any(|vip| service.has_in_status(vip));
    requests_nothing(service) || shows_refusal(service) || has_moved
}

/// Returns whether the Service shows that a user has put other addresses into its annotation.
pub(crate) fn has_edited_annotation(service: &Service) -> bool {
    let Some(addresses) = listed_addresses(service) else { return false };
    if accepted_record(service).is_some() {
        return false;
    }
    service.allocation_record().is_some()
        || (service.options.by_provider.load_balancer_ip
            && !spec_agrees(service.load_balancer_ip.as_deref(), &addresses))
}

/// Returns the addresses of a Service with our label, without those that are new by an edit.
pub(crate) fn accepted_vips(service: &Service) -> Vec<Vip> {
    if may_have_outdated_record(service) {
        let recorded = service.allocation_record().unwrap_or_default().addresses;
        return requested_vips(&recorded).filter(|vip| service.has_in_status(*vip)).collect();
    }
    let mut addresses = service.requested_addresses().unwrap_or_default();
    if let Some(record) = accepted_record(service).or(service.allocation_record()) {
        // A stored Service may have an edit that 0.4.0 has accepted by copying it to the spec, without updating the record.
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
