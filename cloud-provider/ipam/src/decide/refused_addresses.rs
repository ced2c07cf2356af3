//! Writes to a Service which of its fixed addresses a named pool does not admit it to, and which addresses a
//! copy has lost while no pool has another for it.
//!
//! Unless tenants are isolated, nodes do not check most pools and would announce these addresses. And the next leader would take
//! them for assigned if the Service has our label from an earlier address.

use crate::decide::admission::admission_refusal;
use crate::decide::unrequested::is_lost_by_copy;
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::service_write::Edit;
use crate::state::{IpamState, Isolation};
use types::address::{AddressRequest, format_address_list};
use types::reason::Reason;

/// Returns the change of the annotation for a Service that was just reconciled.
pub(crate) fn refused_addresses_edit(ipam: &IpamState, known: &KnownService) -> Edit<String> {
    let service = &known.service;
    let is_served =
        ipam.is_managed(service) && !service.deleting && service.exceeded_limit.is_none();
    if !is_served || ipam.pools.is_none() {
        return Edit::Keep;
    }
    let refused = list_refused_addresses(ipam, known);
    if refused.as_deref() == service.refused_addresses() {
        return Edit::Keep;
    }
    refused.map_or(Edit::Remove, Edit::Set)
}

fn list_refused_addresses(ipam: &IpamState, known: &KnownService) -> Option<String> {
    let service = &known.service;
    if ipam.isolation != Isolation::Off || !ipam.plan.refusals.contains_key(&service.key) {
        return None;
    }
    // Such a Service never gets our label, so nothing shows whether it had the address before the pool was edited.
    if !service.dns_names().is_empty() {
        return None;
    }
    let requested = service.requested_addresses().ok()?;
    let mut refused = Vec::new();
    for vip in requested_vips(&requested) {
        // A typo in the pool neither starts nor ends an announcement.
        let is_not_admitted = admission_refusal(ipam, known, vip).is_some_and(|refusal| {
            refusal.reason == Reason::NotAllowed || service.was_refused(vip)
        });
        if is_not_admitted || is_lost_by_copy(ipam, known, vip) {
            refused.push(AddressRequest::Vip(vip));
        }
    }
    if refused.is_empty() {
        return None;
    }
    Some(format_address_list(&refused))
}
