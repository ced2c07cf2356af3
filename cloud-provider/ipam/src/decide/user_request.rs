//! Notes in the allocation record whether a user asks for addresses that the provider has written, too.

use crate::state::address_origin::{has_annotation_of_user, has_spec_of_user, is_in_another_field};
use crate::state::service_write::{Edit, ServiceWrite};
use types::address::AddressRequest;
use types::allocation_record::{AllocationRecord, UserRequest};
use types::kubernetes::Service;

/// Returns the addresses that a user had asked for, for a Service that has lost both fields.
pub(crate) fn removed_request(service: &Service) -> Option<Vec<AddressRequest>> {
    let record = service.allocation_record()?;
    let was_requested = !record.is_from_pool || record.request != UserRequest::Unrecorded;
    if !was_requested || is_in_another_field(service, &record.addresses) {
        return None;
    }
    Some(record.addresses)
}

/// Notes in `chosen` whether a user asks for its addresses after `write`, so that the removal of that
/// request is recognised later.
pub(crate) fn note_user_request(
    service: &Service,
    write: &ServiceWrite,
    chosen: &mut AllocationRecord,
) {
    // The next apply would undo the change, or conflict with it.
    if service.options.applied.record {
        return;
    }
    // The fields of a copy are its creator's, who has asked for nothing.
    if chosen.marks_unchecked_copy() {
        return;
    }
    let has_provider_field = service.options.by_provider.has_address()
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
    let (annotation, spec) = (&service.loadbalancer_ips, &service.load_balancer_ip);
    // A spec that `kubectl edit` has set beside an applied manifest may later move to the annotation unseen.
    let applied = service.options.applied;
    let is_beside_manifest =
        applied.service && !applied.load_balancer_ip && !applied.same_load_balancer_ip;
    (has_annotation_of_user(service) && !changes(&write.annotation, annotation.as_deref()))
        || (has_spec_of_user(service)
            && !is_beside_manifest
            && !changes(&write.load_balancer_ip, spec.as_deref()))
}

fn changes(edit: &Edit<String>, value: Option<&str>) -> bool {
    match edit {
        Edit::Keep => false,
        Edit::Set(new) => value != Some(new),
        Edit::Remove => value.is_some(),
    }
}
