//! Warnings for Services that keep an address although it is not in a pool for them any more, after an
//! edit of the pools or of their labels.

use crate::allocation_record::AllocationRecord;
use crate::pool_choice::pool_of;
use crate::request::allocated_from;
use crate::sorted_vec_set::SortedVecSet;
use crate::state::{IpamState, ServiceRecord, requested_vips};
use types::address::Vip;
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::{Service, ServiceKey};
use types::pools::Pools;

impl IpamState {
    /// Updates the warnings of all Services after the pools have changed from `before`.
    pub(crate) fn update_outside_pool_warnings(&mut self, before: Option<&Pools>) {
        let Some(pools) = &self.pools else { return };
        let mut affected = Vec::new();
        for (key, record) in &self.records {
            let outside = self.outside_pool_addresses(record, pools, before);
            if !(outside.is_empty() && record.outside_pool.is_empty()) {
                affected.push((key.clone(), outside));
            }
        }
        for (key, outside) in affected {
            self.set_outside_pool(&key, outside);
        }
    }

    /// Updates the warning of a Service that was just reconciled.
    pub(crate) fn update_outside_pool_warning(&mut self, key: &ServiceKey) {
        let (Some(record), Some(pools)) = (self.records.get(key), &self.pools) else { return };
        let outside = self.outside_pool_addresses(record, pools, None);
        self.set_outside_pool(key, outside);
    }

    fn set_outside_pool(&mut self, key: &ServiceKey, outside: SortedVecSet<Vip>) {
        let (Some(record), Some(pools)) = (self.records.get_mut(key), &self.pools) else { return };
        record.outside_pool = outside;
        let message = outside_pool_message(record, pools);
        if self.plan.outside_pool.get(key) == message.as_ref() {
            return;
        }
        match message {
            Some(message) => self.plan.outside_pool.insert(key.clone(), message),
            None => self.plan.outside_pool.remove(key),
        };
        self.changed.insert(key.clone());
    }

    fn outside_pool_addresses(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
        before: Option<&Pools>,
    ) -> SortedVecSet<Vip> {
        let service = &record.service;
        let mut outside = SortedVecSet::default();
        if !self.is_managed(service) || service.deleting {
            return outside;
        }
        for vip in record.owned.iter().copied().filter(|vip| self.keeps(service, *vip)) {
            let was_outside = record.outside_pool.contains(&vip);
            let is_outside = match pools.admits_address(service, vip) {
                Some(true) => false,
                // A fixed address need not be in a pool. Only the former pools show that it was.
                Some(false) => {
                    was_outside
                        || before.is_some_and(|it| it.admits_address(service, vip) == Some(true))
                        || self.was_in_pool(service, vip, pools)
                }
                None => was_outside,
            };
            if is_outside {
                outside.insert(vip);
            }
        }
        outside
    }

    /// Returns whether the Service asks for `vip`, and no planned write takes it away.
    fn keeps(&self, service: &Service, vip: Vip) -> bool {
        if self.plan.writes.get(&service.key).is_some_and(|write| write.changes_addresses()) {
            return false;
        }
        // A typing error in the annotation takes no address away.
        let Ok(requested) = service.requested_addresses() else { return true };
        requested_vips(&requested).any(|requested| requested == vip)
    }

    /// Returns whether the Service itself shows that `vip` is or was in a pool.
    fn was_in_pool(&self, service: &Service, vip: Vip, pools: &Pools) -> bool {
        // Tenants can write the mark, but not the status.
        let was_announced = service.has_in_status(vip) && service.marked_vips().any(|it| it == vip);
        if pools.named_covering(vip).is_some() || was_announced {
            return true;
        }
        let Some(current) = AllocationRecord::current(service) else { return false };
        // Without a pool, the provider has the address from the cloud.
        if current.is_from_pool && self.cloud.is_none() {
            return true;
        }
        allocated_from(service).is_some()
            && requested_vips(&current.addresses).all(|it| pool_of(pools, service, it).is_none())
    }

    /// Returns whether one of the `wanted` addresses was in a pool for the Service, and is not known to be now.
    pub(crate) fn may_have_left_pool(
        &self,
        service: &Service,
        wanted: &AllocationRecord,
        pools: &Pools,
    ) -> bool {
        requested_vips(&wanted.addresses).any(|vip| {
            pools.admits_address(service, vip) != Some(true)
                && (wanted.is_from_pool || self.was_in_pool(service, vip, pools))
        })
    }
}

fn outside_pool_message(record: &ServiceRecord, pools: &Pools) -> Option<String> {
    if record.outside_pool.is_empty() {
        return None;
    }
    let service = &record.service;
    let addresses: Vec<_> = record.outside_pool.iter().map(ToString::to_string).collect();
    let addresses = addresses.join(" and ");
    let remedy = format!(
        "remove the annotation {LOADBALANCER_IPS} and spec.loadBalancerIP to get another address"
    );
    if record.outside_pool.iter().any(|vip| is_withheld(service, *vip, pools)) {
        return Some(format!(
            "the Service is not announced, because no pool has {addresses} any more: restore the pool, or {remedy}"
        ));
    }
    let pool = match pools.for_namespace(&service.key.namespace) {
        _ if pools.has_named() => "in a pool that it may use".to_owned(),
        Some(Ok(pool)) => format!("in {}", pool.key),
        _ => "in any pool".to_owned(),
    };
    Some(format!("the Service keeps {addresses}, no longer {pool}: {remedy}"))
}

/// Returns whether the nodes leave `vip` alone, because no pool tells them how to announce it.
fn is_withheld(service: &Service, vip: Vip, pools: &Pools) -> bool {
    let is_kept =
        pools.keeping_pool(service).is_some() && service.recorded_vips().any(|it| it == vip);
    service.marked_vips().any(|marked| marked == vip)
        && !is_kept
        && pools.named_covering(vip).is_none()
        && !pools.leaves_to_defaults(vip)
}
