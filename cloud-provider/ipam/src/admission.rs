//! Decides whether a Service may have a certain address: one that it requests, or one that it has in its status.

use crate::allocate::{AddressField, parse_requested_addresses, wanted_families};
use crate::control_plane_address::is_given_by_nodes;
use crate::pool_choice::{
    candidate_pools, invalid_pool_refusal, pool_of, possible_fault, requested_pool,
};
use crate::refusal::{Refusal, RefusalReason};
use crate::request::metallb_ips;
use crate::state::{IpamState, ServiceRecord, annotated_vips, requested_vips};
use types::address::{AddressRequest, Vip};
use types::allocation::MetalLbAnnotation;
use types::kubernetes::Service;
use types::pools::{ParsePoolsError, Pool, Pools};

impl IpamState {
    /// Checks requested addresses against the isolation of tenants, the rules of their pools, and other holders.
    pub(crate) fn check_requested(
        &self,
        record: &ServiceRecord,
        addresses: &[AddressRequest],
    ) -> Result<(), Refusal> {
        let vips: Vec<Vip> = requested_vips(addresses).collect();
        if let Some(refusal) = vips.iter().find_map(|vip| self.admission_refusal(record, *vip)) {
            return Err(refusal);
        }
        self.conflict_refusal_for(record, &vips).map_or(Ok(()), Err)
    }

    /// Returns the refusal if the Service may not request `vip`, even if that is free.
    pub(crate) fn admission_refusal(&self, record: &ServiceRecord, vip: Vip) -> Option<Refusal> {
        let service = &record.service;
        if is_given_by_nodes(service, vip) {
            return None;
        }
        if let Some(refusal) = self.tenant_refusal(service, vip) {
            return Some(refusal);
        }
        let pool = self.pools.as_ref()?.named_covering(vip)?;
        // An edit of the ConfigMap or of labels takes no address away, and pools do not bind other load balancers.
        if was_assigned(record, vip) || !self.is_managed(service) {
            return None;
        }
        match pool {
            Err(error) => Some(invalid_pool_refusal(error)),
            Ok(pool) => {
                let reason = pool.rules.refusal(service)?;
                let message = format!(
                    "{vip} is in {}, which {reason}: request another address, or none",
                    pool.key
                );
                Some(Refusal::new(RefusalReason::NotAllowed, message))
            }
        }
    }

    /// Returns the addresses that the Service gets by the annotation of MetalLB; none if it has no such annotation.
    pub(crate) fn metallb_addresses(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
    ) -> Result<Vec<AddressRequest>, Refusal> {
        let Some(annotation) = metallb_ips(&record.service) else { return Ok(Vec::new()) };
        match self.check_metallb_addresses(record, pools, annotation) {
            // Charts with this annotation got an address before there were named pools.
            Err(_) if !pools.has_named() => Ok(Vec::new()),
            checked => checked,
        }
    }

    /// As in MetalLB, the addresses have to be in a pool, and in the requested one if there is such a request.
    pub(crate) fn check_metallb_addresses(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
        annotation: &MetalLbAnnotation,
    ) -> Result<Vec<AddressRequest>, Refusal> {
        let service = &record.service;
        let name = &annotation.name;
        let addresses =
            parse_requested_addresses(service, &annotation.value, AddressField::MetalLb(name))?;
        self.check_requested(record, &addresses)?;
        let requested = requested_pool(pools, service)?;
        for address in &addresses {
            let pool = address.vip().and_then(|vip| pool_of(pools, service, vip));
            let expected = match (pool, requested) {
                (None, _) => "any pool",
                (Some(pool), Some(requested)) if pool.key != requested.key => {
                    requested.key.as_str()
                }
                (Some(_), _) => continue,
            };
            let message = format!(
                "annotation {name} requests {address}, which is not in {expected}: request another address, or remove the annotation"
            );
            return Err(Refusal::new(RefusalReason::StaticInvalid, message));
        }
        Ok(addresses)
    }

    /// Returns the addresses in the status that the Service keeps, one for each family. They are in use already, so the rules
    /// for new addresses do not apply: they may be shared, or end in .0 or .255.
    pub(crate) fn adopted_addresses(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
    ) -> Result<Vec<AddressRequest>, Refusal> {
        let service = &record.service;
        let mut adopted: Vec<AddressRequest> = Vec::new();
        let mut vips = Vec::new();
        // The status of a replaced Service is empty without endpoints, and lags behind a move.
        if record.request_before_replacement.is_some() {
            vips.extend(record.owned.iter().copied());
            vips.retain(|vip| !self.is_needed_by_others(*vip, service));
        }
        vips.extend(service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok()));
        for vip in vips {
            if adopted.iter().any(|address| address.family() == vip.family()) {
                continue;
            }
            if let Some(pool) = pool_of(pools, service, vip) {
                if self.may_adopt(record, pools, pool, vip) {
                    adopted.push(AddressRequest::Vip(vip));
                }
            } else if let Some(error) = fault_that_may_hide(pools, service, vip) {
                // The Service waits, so that a typo does not give it another address.
                return Err(invalid_pool_refusal(error));
            }
        }
        Ok(adopted)
    }

    fn is_needed_by_others(&self, vip: Vip, service: &Service) -> bool {
        let others = self.in_use.holders(vip).filter(|key| **key != service.key);
        self.in_use.reserver(vip).is_some()
            || others.filter_map(|key| self.records.get(key)).any(|it| !is_only_external(it, vip))
    }

    fn may_adopt(&self, record: &ServiceRecord, pools: &Pools, pool: &Pool, vip: Vip) -> bool {
        let service = &record.service;
        // Users remove the addresses that we wrote, or request another pool, to get an address of the right pool.
        let is_replaced = record.request_before_replacement.is_some();
        if service.is_managed || (record.has_edited_request() && !is_replaced) {
            let candidates =
                candidate_pools(pools, &self.automatic_pools, service, None).unwrap_or_default();
            if candidates.iter().all(|candidate| candidate.key != pool.key) {
                return false;
            }
        }
        // The status may be left from a request that was refused, or for the control-plane address.
        if service.was_refused(vip)
            || is_given_by_nodes(service, vip)
            || (service.is_managed && self.has_rival(service, vip))
        {
            return false;
        }
        wanted_families(service, pool).contains(&vip.family())
            && pool.rules.admits_namespace(&service.key.namespace)
            && self.tenant_refusal(service, vip).is_none()
            && self.conflict_refusal_for(record, &[vip]).is_none()
    }
}

/// Returns whether a provider has given `vip` to the Service, and has not only planned to.
fn was_assigned(record: &ServiceRecord, vip: Vip) -> bool {
    let service = &record.service;
    if !record.owned.contains(&vip) || service.was_refused(vip) {
        return false;
    }
    let written = service.requested_addresses().unwrap_or_default();
    service.has_in_status(vip)
        || (service.is_managed && written.contains(&AddressRequest::Vip(vip)))
}

/// Returns the error of an invalid pool that may be meant to have `vip`.
pub(crate) fn fault_that_may_hide<'a>(
    pools: &'a Pools,
    service: &Service,
    vip: Vip,
) -> Option<&'a ParsePoolsError> {
    if let Some(Err(error)) = pools.named_covering(vip) {
        return Some(error);
    }
    if pools.has_unreadable_addresses() {
        return possible_fault(pools, service);
    }
    pools.for_namespace(&service.key.namespace)?.as_ref().err()
}

/// Returns whether the Service holds `vip` of `spec.externalIPs` only so that it is not chosen for another one.
pub(crate) fn is_only_external(record: &ServiceRecord, vip: Vip) -> bool {
    let service = &record.service;
    service.options.external_ips.contains(&vip)
        && !record.owned.contains(&vip)
        && !service.has_in_status(vip)
        && !annotated_vips(service).contains(&vip)
}
