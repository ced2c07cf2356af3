//! Writes to a Service which of its addresses are from a pool with announcement fields.
//!
//! A node that cannot read the pools, or has not read the last edit yet, would announce these addresses by its default settings.

use crate::service_write::{Edit, ServiceWrite};
use crate::state::IpamState;
use types::address::{
    AddressRequest, AddressSource, Vip, format_address_list, parse_address_sources,
};
use types::kubernetes::{Service, ServiceKey};
use types::pools::Pools;

impl IpamState {
    /// Adds the mark, or its removal, to the planned write of a Service that was just reconciled. A new address and its mark are
    /// one write, so that no node sees the address alone.
    pub(crate) fn plan_pool_mark(&mut self, key: &ServiceKey) {
        let Some(record) = self.records.get(key) else { return };
        let service = &record.service;
        let edit = self.pool_mark_edit(service);
        if edit == Edit::Keep {
            return;
        }
        let write = self
            .plan
            .writes
            .entry(key.clone())
            .or_insert_with(|| Box::new(ServiceWrite::unchanged(service)));
        // A fencing update changes nothing else. The Service is reconciled again after it.
        if !matches!(write.fence, Edit::Set(_)) {
            write.pool_mark = edit;
        }
    }

    /// Has the Services reconciled whose mark is wrong after an edit of the pools.
    pub(crate) fn requeue_wrong_marks(&mut self) {
        let mut wrong = Vec::new();
        for (key, record) in &self.records {
            // A planned write may be in flight. The Service is reconciled again after it.
            if !self.plan.writes.contains_key(key)
                && self.pool_mark_edit(&record.service) != Edit::Keep
            {
                wrong.push(key.clone());
            }
        }
        self.to_reconcile.extend(wrong);
    }

    fn pool_mark_edit(&self, service: &Service) -> Edit<String> {
        let Some(pools) = &self.pools else { return Edit::Keep };
        let is_served =
            self.is_managed(service) && !service.deleting && service.exceeded_limit.is_none();
        if !is_served || (service.pool_mark().is_none() && !pools.has_named()) {
            return Edit::Keep;
        }
        let sources = match self.plan.writes.get(&service.key).map(|write| &write.annotation) {
            Some(Edit::Set(planned)) => parse_address_sources(planned).ok(),
            _ => service.address_sources().ok(),
        };
        let Some(sources) = sources else { return Edit::Keep };
        let mut marked: Vec<AddressRequest> =
            sources.iter().filter_map(AddressSource::request).collect();
        marked.retain(|request| request.vip().is_some_and(|vip| needs_mark(service, vip, pools)));
        let mark = format_address_list(&marked);
        if mark == service.pool_mark().unwrap_or_default() {
            Edit::Keep
        } else if mark.is_empty() {
            Edit::Remove
        } else {
            Edit::Set(mark)
        }
    }
}

fn needs_mark(service: &Service, vip: Vip, pools: &Pools) -> bool {
    let is_recorded = service.recorded_vips().any(|recorded| recorded == vip);
    let deciding_pool = match pools.keeping_pool(service) {
        Some(name) if is_recorded => pools.named(name),
        _ => pools.named_covering(vip),
    };
    if let Some(Ok(pool)) = deciding_pool {
        return pool.announcement.is_some();
    }
    // A typo or a deleted ConfigMap must not hand the address to the default settings.
    service.marked_vips().any(|marked| marked == vip) && !pools.leaves_to_defaults_for(service, vip)
}
