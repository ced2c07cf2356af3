//! Writes to a Service which of its fixed addresses a named pool does not admit it to.
//!
//! Unless tenants are isolated, nodes do not check most pools and would announce these addresses. And the next leader would take
//! them for assigned if the Service has our label from an earlier address.

use crate::refusal::RefusalReason;
use crate::service_write::{Edit, ServiceWrite};
use crate::state::{IpamState, Isolation, ServiceRecord, requested_vips};
use types::address::{AddressRequest, format_address_list};
use types::kubernetes::ServiceKey;

impl IpamState {
    /// Adds the annotation, or its removal, to the planned write of a Service that was just reconciled.
    pub(crate) fn plan_refused_addresses(&mut self, key: &ServiceKey) {
        let Some(record) = self.records.get(key) else { return };
        let service = &record.service;
        let is_served =
            self.is_managed(service) && !service.deleting && service.exceeded_limit.is_none();
        if !is_served || self.pools.is_none() {
            return;
        }
        let refused = self.list_refused_addresses(record);
        if refused.as_deref() == service.refused_addresses() {
            return;
        }
        let write = self
            .plan
            .writes
            .entry(key.clone())
            .or_insert_with(|| Box::new(ServiceWrite::unchanged(service)));
        // A fencing update changes nothing else. The Service is reconciled again after it.
        if !matches!(write.fence, Edit::Set(_)) {
            write.refused_addresses = refused.map_or(Edit::Remove, Edit::Set);
        }
    }

    fn list_refused_addresses(&self, record: &ServiceRecord) -> Option<String> {
        let service = &record.service;
        if self.isolation != Isolation::Off || !self.plan.refusals.contains_key(&service.key) {
            return None;
        }
        // Such a Service never gets our label, so nothing shows whether it had the address before the pool was edited.
        if !service.dns_names().is_empty() {
            return None;
        }
        let requested = service.requested_addresses().ok()?;
        let mut refused = Vec::new();
        for vip in requested_vips(&requested) {
            let Some(refusal) = self.admission_refusal(record, vip) else { continue };
            // A typo in the pool neither starts nor ends an announcement.
            if refusal.reason == RefusalReason::NotAllowed || service.was_refused(vip) {
                refused.push(AddressRequest::Vip(vip));
            }
        }
        if refused.is_empty() {
            return None;
        }
        Some(format_address_list(&refused))
    }
}
