//! Reconciles one Service at a time: decides whether it is up to date, needs a write, or is refused.

use crate::allocate::{
    AddressField, Allocation, allocate, allocate_from_any_pool, parse_requested_addresses,
};
use crate::allocation_record::{AllocationRecord, missing_family, spec_agrees};
use crate::free_addresses::Reserver;
use crate::plan::Plan;
use crate::pool_choice::pool_of;
use crate::refusal::{Refusal, RefusalReason, RefusalWithShortage};
use crate::service_write::{Edit, ServiceWrite, has_provider_marks};
use crate::state::{BeforePools, IpamState, ServiceRecord, requested_vips};
use std::collections::BTreeSet;
use types::address::{AddressRequest, Vip, format_address_list, parse_address_list};
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, ServiceType};

/// The result of reconciling one Service.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "only one exists at a time")]
pub(crate) enum ServiceDecision {
    /// The Service is up to date, with these addresses.
    UpToDate(Vec<AddressRequest>),
    /// The Service needs this write, and then has these addresses.
    Write(ServiceWrite, Vec<AddressRequest>),
    /// The Service gets the addresses of the nodes of the pool with this name.
    OnNodes(String),
    /// The Service gets no address.
    Refused(RefusalWithShortage),
    /// The Service needs a pool, and the pools are not known yet.
    PoolsUnknown,
}

impl IpamState {
    /// Updates the plan and returns it. Reconciles only the Services affected since the last call, ordered by key.
    ///
    /// The plan is empty until [`crate::state::Event::ServicesSynced`] and [`crate::state::Event::ReservedAddressesSynced`], because all
    /// addresses in use must be known before any is assigned. After that it has only fencing updates, until no write
    /// of a previous leader can succeed any more.
    pub fn plan(&mut self) -> &Plan {
        if !self.is_planning() {
            return &self.plan;
        }
        self.release_forbidden_addresses();
        while let Some(key) = self.to_reconcile.pop_first() {
            self.reserve_occupied_address(&key);
            let Some(record) = self.records.get(&key) else { continue };
            let (decision, need) = self.decide_with_cloud(record, self.decide_for_service(record));
            if let Some(warning) = self.unmet_request(record, &decision) {
                self.plan.unmet_requests.insert(key.clone(), warning);
            } else {
                self.plan.unmet_requests.remove(&key);
            }
            if let Some(cloud) = &mut self.cloud {
                cloud.set(&key, need);
            }
            if decision == ServiceDecision::PoolsUnknown {
                self.waiting_for_pools.insert(key.clone());
            }
            self.apply_decision(&key, decision);
        }
        &self.plan
    }

    fn decide_for_service(&self, record: &ServiceRecord) -> ServiceDecision {
        let service = &record.service;
        if self.is_managed(service) && !service.deleting {
            return self.decide_addresses(record).unwrap_or_else(ServiceDecision::Refused);
        }
        // A cloud controller puts the same finalizer on its control-plane Service; it is ours only together with our label.
        if service.options.is_cloud_control_plane && !(service.deleting && was_ours(service)) {
            return ServiceDecision::UpToDate(Vec::new());
        }
        let write = match (record.was_managed || self.should_clean_up(service), service.deleting) {
            (false, _) => None,
            (true, true) => Some(ServiceWrite::remove_finalizer(service)),
            (true, false) => self.clean_up_write(service),
        };
        match write.filter(ServiceWrite::is_needed) {
            Some(write) => ServiceDecision::Write(write, Vec::new()),
            None => ServiceDecision::UpToDate(Vec::new()),
        }
    }

    /// Returns whether to clean up a Service that this process has never managed.
    ///
    /// A Service that changes its type loses its class, and the finalizer is the same for all load balancer
    /// controllers. So if this provider serves a class, only its label proves that it managed the Service.
    fn should_clean_up(&self, service: &Service) -> bool {
        match service.kind {
            ServiceType::LoadBalancer => service.load_balancer_class == self.class,
            ServiceType::Other => self.class.is_none() || was_ours(service),
        }
    }

    /// Decides the addresses of a managed Service: from its annotation, else from `spec.loadBalancerIP`, else as
    /// [`Self::choose_addresses`] says.
    fn decide_addresses(
        &self,
        record: &ServiceRecord,
    ) -> Result<ServiceDecision, RefusalWithShortage> {
        let service = &record.service;
        if let Some(message) = &service.exceeded_limit {
            return Err(Refusal::new(RefusalReason::LimitExceeded, &**message).into());
        }
        if self.lacks_tenant_pools()
            || (self.pools.is_none() && self.before_pools == BeforePools::Wait)
        {
            return Ok(ServiceDecision::PoolsUnknown);
        }
        if !service.dns_names().is_empty() {
            return self.decide_for_dns_service(record);
        }
        if !has_blank_annotation(service) {
            return self.decide_with_annotation(record);
        }
        let spec = service.load_balancer_ip.as_deref().unwrap_or_default();
        let specified = parse_requested_addresses(service, spec, AddressField::Spec)?;
        self.check_requested(record, &specified)?;
        let allocation = if specified.is_empty() {
            self.choose_addresses(record)?
        } else {
            self.fill_from_pool(record, &specified)?
        };
        let Some(allocation) = allocation else { return Ok(ServiceDecision::PoolsUnknown) };
        if let Some(name) = allocation.node_pool() {
            return Ok(ServiceDecision::OnNodes(name.to_owned()));
        }
        let mut chosen = if specified.is_empty() {
            AllocationRecord::for_allocation(
                service,
                &allocation.addresses,
                allocation.pool.is_some(),
            )
        } else {
            record_for_spec(service, &allocation.addresses)
        };
        // If `spec.externalIPs` was edited with a replacement, the Service moves with the next write.
        if chosen.is_from_pool {
            chosen.external_ips =
                record.external_ips_before_replacement.unwrap_or(chosen.external_ips);
        }
        let Allocation { addresses, pool } = allocation;
        let mut write = ServiceWrite { pool, ..ServiceWrite::adopt(service) };
        write.annotation = Edit::Set(format_address_list(&addresses));
        if specified.is_empty() {
            write.copy_to_load_balancer_ip(service, &addresses);
            write.interface = self.interface_annotation_edit(service);
        }
        self.add_records(&mut write, record, chosen);
        // A replaced Service first gets its addresses back, and then moves as after an edit.
        if specified.is_empty()
            && let Some(former) = self.request_to_move_from(record, &addresses)
        {
            write.allocated_for = Edit::Set(former);
        }
        Ok(ServiceDecision::Write(write, addresses))
    }

    /// Returns the addresses in the annotation of MetalLB, else those in the status, else those in
    /// `spec.externalIPs`, else new ones. `None`: the pools are not known yet.
    fn choose_addresses(
        &self,
        record: &ServiceRecord,
    ) -> Result<Option<Allocation>, RefusalWithShortage> {
        let Some(pools) = &self.pools else { return Ok(None) };
        let service = &record.service;
        let adopted = self.adopted_addresses(record, pools);
        // A replaced Service gets its addresses back: the annotation may be a leftover, or may have to wait.
        let is_restored = record.request_before_replacement.is_some()
            && adopted.as_ref().is_ok_and(|addresses| !addresses.is_empty());
        if !is_restored {
            let requested = self.metallb_addresses(record, pools)?;
            if !requested.is_empty() {
                return Ok(Some(Allocation::requested(&requested)));
            }
        }
        if let Some(allocation) = self.present_node_pool(service, pools)? {
            return Ok(Some(allocation));
        }
        let mut addresses = adopted?;
        let Some(pool) = requested_vips(&addresses).find_map(|vip| pool_of(pools, service, vip))
        else {
            let external = self.external_addresses(record, pools)?;
            if !external.is_empty() {
                return Ok(Some(Allocation::requested(&external)));
            }
            return allocate_from_any_pool(self, record, pools).map(Some);
        };
        let allow_missing = service.family_policy == FamilyPolicy::PreferDualStack;
        if missing_family(service, &addresses).is_some()
            && let Some(filled) = self.allocate_missing(record, &addresses, allow_missing)?
        {
            addresses = filled.addresses;
        }
        addresses.sort_by_key(|address| service.families.first() != Some(&address.family()));
        Ok(Some(Allocation { addresses, pool: Some(pool.key.clone()) }))
    }

    /// Decides for a Service with a DNS name in its annotation. The announcer resolves it, so the Service gets no address
    /// here, and nothing is added to it. Addresses beside the name are its own like any that a user has chosen.
    fn decide_for_dns_service(
        &self,
        record: &ServiceRecord,
    ) -> Result<ServiceDecision, RefusalWithShortage> {
        let service = &record.service;
        let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
        let addresses = parse_requested_addresses(service, text, AddressField::Annotation)?;
        self.check_requested(record, &addresses)?;
        // What this provider wrote before the name was set is not true any more.
        let mut write = ServiceWrite::remove_records(service);
        let options = &service.options;
        if options.by_provider.load_balancer_ip
            && !options.applied.load_balancer_ip
            && !spec_agrees(service.load_balancer_ip.as_deref(), &addresses)
        {
            write.load_balancer_ip = Edit::Remove;
        }
        Ok(if write.is_needed() {
            ServiceDecision::Write(write, addresses)
        } else {
            ServiceDecision::UpToDate(addresses)
        })
    }

    /// Returns the edit that sets the interface configured for the namespace, unless the Service has one.
    pub(crate) fn interface_annotation_edit(&self, service: &Service) -> Edit<String> {
        let named = service.interface.as_ref().is_some_and(|name| !name.is_empty());
        match self.pools.as_ref().and_then(|pools| pools.options.interface(&service.key.namespace))
        {
            Some(name) if !named => Edit::Set(name.to_owned()),
            _ => Edit::Keep,
        }
    }

    /// Removes everything that this provider has set from a Service that it does not manage any more. The interface is
    /// removed only if it is the one configured for the namespace. What an applied manifest has stays.
    fn clean_up_write(&self, service: &Service) -> Option<ServiceWrite> {
        // Version 0.4.0 removes all but the record that it does not know.
        if !has_provider_marks(service) {
            service.options.allocation_record.as_ref()?;
            return Some(ServiceWrite::remove_records(service));
        }
        let pools = self.pools.as_ref();
        let configured = pools.and_then(|pools| pools.options.interface(&service.key.namespace));
        let mut write = ServiceWrite::clean_up(service);
        let applied = service.options.applied;
        if configured.is_some() && service.interface.as_deref() == configured && !applied.interface
        {
            write.interface = Edit::Remove;
        }
        // A reservation is given back only after its address has left the Service.
        if self.cloud.is_none() && applied.annotation {
            write.annotation = Edit::Keep;
        }
        if self.cloud.is_none() && applied.load_balancer_ip {
            write.load_balancer_ip = Edit::Keep;
        }
        Some(write)
    }

    /// Adds the addresses that are missing in `specified`. `None`: they are taken from a pool, and the pools are not
    /// known yet.
    ///
    /// An address set by the user is enough. On a Service with our label, `spec.loadBalancerIP` is the rest of a list
    /// that this provider wrote, and the family that was lost with the annotation is assigned again.
    fn fill_from_pool(
        &self,
        record: &ServiceRecord,
        specified: &[AddressRequest],
    ) -> Result<Option<Allocation>, RefusalWithShortage> {
        let service = &record.service;
        let restores_family = service.is_managed && missing_family(service, specified).is_some();
        if !restores_family {
            return Ok(Some(Allocation::requested(specified)));
        }
        let allow_missing = service.family_policy == FamilyPolicy::PreferDualStack;
        self.allocate_missing(record, specified, allow_missing)
    }

    /// Adds addresses from the pool for the families that are missing in `fixed`. With `allow_missing` it returns `fixed`
    /// if the pool has none.
    fn allocate_missing(
        &self,
        record: &ServiceRecord,
        fixed: &[AddressRequest],
        allow_missing: bool,
    ) -> Result<Option<Allocation>, RefusalWithShortage> {
        let Some(pools) = &self.pools else { return Ok(None) };
        match allocate(self, record, pools, fixed) {
            Err(_) if allow_missing => Ok(Some(Allocation::requested(fixed))),
            filled => filled.map(Some),
        }
    }

    /// Writes a decision to the plan, and marks its addresses as in use.
    fn apply_decision(&mut self, key: &ServiceKey, decision: ServiceDecision) {
        self.plan.writes.remove(key);
        self.changed.insert(key.clone());
        let (mut shortage, mut refusal) = (None, None);
        let node_pool = match &decision {
            ServiceDecision::OnNodes(name) => Some(name.clone()),
            ServiceDecision::Refused(_) | ServiceDecision::PoolsUnknown => self.kept_node_pool(key),
            ServiceDecision::UpToDate(_) | ServiceDecision::Write(..) => None,
        };
        self.set_node_pool(key, node_pool);
        let decided = match decision {
            ServiceDecision::OnNodes(_) | ServiceDecision::PoolsUnknown => Vec::new(),
            ServiceDecision::Refused(denial) => {
                refusal = Some(denial.refusal);
                shortage = denial.shortage.map(|shortage| *shortage);
                Vec::new()
            }
            ServiceDecision::UpToDate(addresses) => {
                self.mark_owned(key, &addresses);
                if !addresses.is_empty() {
                    shortage =
                        self.records.get(key).and_then(|record| match self.replacement(record) {
                            Some(Err(refusal)) => refusal.shortage.map(|shortage| *shortage),
                            _ => self.second_family_shortage(record),
                        });
                }
                Vec::new()
            }
            ServiceDecision::Write(write, addresses) => {
                self.mark_new(key, &addresses);
                self.mark_owned(key, &addresses);
                self.plan.writes.insert(key.clone(), Box::new(write));
                addresses
            }
        };
        let refused = refusal.is_some();
        self.set_refusal(key, refusal);
        self.hold_decided(key, requested_vips(&decided).collect());
        if refused && self.records.get(key).is_some_and(|record| !record.in_flight.is_empty()) {
            // An earlier write for this version may still succeed, so its addresses stay held. The fencing update
            // ends that.
            self.plan_fencing_update(key);
        }
        self.plan_refused_addresses(key);
        self.plan_pool_mark(key);
        self.update_outside_pool_warning(key);
        let next = self.waiting.set_shortage(key, shortage);
        self.to_reconcile.extend(next);
    }

    /// Has the Services reconciled that have addresses, and for which new pools may change something.
    pub(crate) fn requeue_dependent_on_pools(&mut self) {
        let mut dependent = Vec::new();
        for (key, record) in &self.records {
            let service = &record.service;
            // A planned write may be in flight. The Service is reconciled again after it.
            if !self.is_managed(service) || self.plan.writes.contains_key(key) {
                continue;
            }
            let addresses = service.requested_addresses().unwrap_or_default();
            if self.plan.unmet_requests.contains_key(key)
                || !service.options.external_ips.is_empty()
                || missing_family(service, &addresses).is_some()
                || self.occupied_address(record).is_some()
                || self.has_outdated_pool_record(service, &addresses)
            {
                dependent.push(key.clone());
            }
        }
        self.to_reconcile.extend(dependent);
    }

    /// Takes note of those of `addresses` that the Service has not had before.
    fn mark_new(&mut self, key: &ServiceKey, addresses: &[AddressRequest]) {
        let Some(record) = self.records.get_mut(key) else { return };
        for vip in requested_vips(addresses) {
            if !record.held.contains(&vip) {
                record.never_reported.insert(vip);
            }
        }
    }

    /// Marks the addresses as owned by the Service. A Service that is being removed gets none and keeps what it owns
    /// until it has released it: it may become a load balancer again.
    fn mark_owned(&mut self, key: &ServiceKey, addresses: &[AddressRequest]) {
        if let Some(record) = self.records.get_mut(key).filter(|_| !addresses.is_empty()) {
            record.mark_owned(requested_vips(addresses));
        }
    }
}

/// Returns whether `service` shows that this provider has managed it, and not another controller with the same finalizer.
/// Where a manifest uses our label for something else, only the annotation does.
const fn was_ours(service: &Service) -> bool {
    service.is_managed && (!service.options.applied.label || service.loadbalancer_ips.is_some())
}

/// Returns whether the annotation of `service` is absent, or has nothing but commas and spaces.
fn has_blank_annotation(service: &Service) -> bool {
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    parse_address_list(text).is_ok_and(|addresses| addresses.is_empty())
}

/// Returns the record for `addresses` that begin with those in `spec.loadBalancerIP`.
fn record_for_spec(service: &Service, addresses: &[AddressRequest]) -> AllocationRecord {
    // If only the annotation was removed, the addresses were chosen as before.
    match AllocationRecord::stored(service) {
        Some(stored) if spec_agrees(service.load_balancer_ip.as_deref(), &stored.addresses) => {
            AllocationRecord { addresses: addresses.to_vec(), ..stored }
        }
        _ => AllocationRecord::for_request(service, addresses),
    }
}

// Refusals in the plan.

impl IpamState {
    /// Sets or removes the refusal of a Service, and updates the number of refusals by reason.
    pub(crate) fn set_refusal(&mut self, key: &ServiceKey, refusal: Option<Refusal>) {
        if let Some(reason) = refusal.as_ref().map(|refusal| refusal.reason) {
            let count = self.refusal_counts.entry(reason).or_default();
            *count = count.saturating_add(1);
        }
        let before = match refusal {
            Some(refusal) => self.plan.refusals.insert(key.clone(), refusal),
            None => self.plan.refusals.remove(key),
        };
        if let Some(count) = before.and_then(|before| self.refusal_counts.get_mut(&before.reason)) {
            *count = count.saturating_sub(1);
        }
    }
}

// Reserved addresses of nodes and the control plane. They are never assigned, and requests for them are refused.

impl IpamState {
    /// Replaces the addresses of `reserver`.
    ///
    /// A Service that already has such an address keeps it and gets a warning: addresses are never taken away.
    pub(crate) fn apply_reserved(&mut self, reserver: Reserver, addresses: BTreeSet<Vip>) {
        let before = self.reserved.remove(&reserver).unwrap_or_default();
        for vip in addresses.difference(&before) {
            self.in_use.reserve(*vip, &reserver);
            self.to_reconcile.extend(self.in_use.holders(*vip).cloned());
        }
        let mut freed = false;
        for vip in before.difference(&addresses) {
            freed |= self.in_use.unreserve(*vip, &reserver);
            self.requeue_conflicting(*vip);
            self.requeue_partners(*vip);
        }
        if freed {
            self.requeue_next_waiting();
        }
        if !addresses.is_empty() {
            self.reserved.insert(reserver, addresses);
        }
    }
}
