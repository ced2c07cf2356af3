//! Moves a Service to other addresses after an edit of its request, and writes the records that this depends on.

use crate::allocate::{Allocation, allocate};
use crate::fencing::has_no_late_writes;
use crate::pool_choice::{pool_of, requested_pool};
use crate::reconcile::ServiceDecision;
use crate::refusal::RefusalWithShortage;
use crate::request::{NO_REQUEST, allocated_from, current_request, recorded_request};
use crate::service_write::{Edit, FieldSync, ServiceWrite};
use crate::state::{IpamState, ServiceRecord, requested_vips};
use types::address::{AddressRequest, format_address_list};
use types::pools::{Pools, pool_name};

impl IpamState {
    /// Decides for a Service that has the addresses `current`; `None` if it does not move. A refusal writes nothing, so the
    /// Service keeps these until there are new ones.
    pub(crate) fn decide_move(
        &self,
        record: &ServiceRecord,
        current: &[AddressRequest],
    ) -> Result<Option<ServiceDecision>, RefusalWithShortage> {
        let service = &record.service;
        if !record.has_edited_request() || has_fixed_address(record) {
            return Ok(None);
        }
        // Only this process has seen the edit. The next leader has to know of it if the Service must wait.
        if let Some(former) = &record.pending_edit.unrecorded_request {
            let mut write = ServiceWrite::unchanged(service);
            write.allocated_for = Edit::Set(former.clone());
            return Ok(Some(ServiceDecision::Write(write, Vec::new())));
        }
        let Some(pools) = &self.pools else { return Ok(Some(ServiceDecision::PoolsUnknown)) };
        let Some(Allocation { addresses, pool }) = self.move_target(record, pools, current)? else {
            return Ok(None);
        };
        if has_no_late_writes(service) {
            // The fence annotation tells the next leader that a write may be in flight.
            return Ok(Some(ServiceDecision::Write(ServiceWrite::fence(service), addresses)));
        }
        let mut write = ServiceWrite { pool, ..ServiceWrite::adopt(service) };
        write.annotation = Edit::Set(format_address_list(&addresses));
        write.copy_to_load_balancer_ip(service, &addresses);
        self.add_records(&mut write, record, &addresses);
        Ok(Some(ServiceDecision::Write(write, addresses)))
    }

    fn move_target(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
        current: &[AddressRequest],
    ) -> Result<Option<Allocation>, RefusalWithShortage> {
        let requested = self.metallb_addresses(record, pools)?;
        if !requested.is_empty() {
            return Ok(Some(Allocation::requested(&requested)));
        }
        let Some(pool) = requested_pool(pools, &record.service)? else { return Ok(None) };
        if current.iter().all(|address| address.vip().is_some_and(|vip| pool.covers(vip))) {
            return Ok(None);
        }
        allocate(self, record, pools, &[]).map(Some)
    }

    /// Adds to `write` which pool `addresses` are from, and which request they are for. Missing records cause no write by
    /// themselves, so an upgrade writes nothing.
    pub(crate) fn add_records(
        &self,
        write: &mut ServiceWrite,
        record: &ServiceRecord,
        addresses: &[AddressRequest],
    ) {
        let service = &record.service;
        if write.is_needed() || allocated_from(service).is_some() {
            write.allocated_from = self.allocated_from_edit(write, record, addresses);
        }
        let current = current_request(service);
        let is_outdated = record.former_request().is_some_and(|former| former != current);
        let is_missing = recorded_request(service).unwrap_or(NO_REQUEST) != current;
        if is_outdated || (is_missing && write.is_needed()) {
            write.allocated_for = Edit::Set(current);
        }
    }

    fn allocated_from_edit(
        &self,
        write: &ServiceWrite,
        record: &ServiceRecord,
        addresses: &[AddressRequest],
    ) -> Edit<String> {
        let service = &record.service;
        let mut key = None;
        // Without named pools, the namespace already tells the pool.
        if let Some(pools) = self.pools.as_ref().filter(|pools| pools.has_named()) {
            let pool = requested_vips(addresses).find_map(|vip| pool_of(pools, service, vip));
            key = pool.map(|pool| pool.key.as_str()).or(write.pool.as_deref());
        }
        let name = key.map(|key| pool_name(key).unwrap_or(key));
        if name == allocated_from(service) {
            return Edit::Keep;
        }
        match name {
            Some(name) => Edit::Set(name.to_owned()),
            None if write.annotation != Edit::Keep || record.pending_edit.edited_addresses => {
                Edit::Remove
            }
            // The pool is invalid or gone, but the address is still from there.
            None => Edit::Keep,
        }
    }
}

/// Returns whether the user has chosen the address, which takes precedence over any other request.
fn has_fixed_address(record: &ServiceRecord) -> bool {
    let service = &record.service;
    let applied = service.options.applied;
    applied.annotation
        || (applied.load_balancer_ip && service.load_balancer_ip.is_some())
        || record.pending_edit.edited_addresses
        // An address that is left after a replacement is from the manifest.
        || record.request_before_replacement().is_some()
        || matches!(record.pending_edit.sync, FieldSync::UpdateAnnotation(_))
}
