//! Warnings for Services that have addresses, but not those that an annotation requests.

use crate::pool_choice::{key_of, unknown_pool_refusal};
use crate::reconcile::ServiceDecision;
use crate::request::{metallb_ips, pool_request};
use crate::state::{IpamState, ServiceRecord, requested_vips};
use types::address::{AddressRequest, Vip, format_address_list, parse_address_list};
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::Service;
use types::pools::Pools;

impl IpamState {
    /// Returns the warning for a Service with this `decision`.
    pub(crate) fn unmet_request(
        &self,
        record: &ServiceRecord,
        decision: &ServiceDecision,
    ) -> Option<String> {
        let (addresses, is_from_pool) = match decision {
            ServiceDecision::UpToDate(addresses) => (addresses, false),
            ServiceDecision::Write(write, addresses) => (addresses, write.pool.is_some()),
            ServiceDecision::Refused(_) | ServiceDecision::PoolsUnknown => return None,
        };
        if addresses.is_empty() {
            return None;
        }
        let pools = self.pools.as_ref()?;
        let mut cause = self.unmet_addresses(record, pools, addresses);
        if cause.is_none() {
            cause = unmet_pool(&record.service, pools, addresses);
        }
        // A key counts only at the moment when an address is chosen.
        if cause.is_none() && is_from_pool {
            cause = self.unmet_sharing_key(&record.service, addresses);
        }
        cause.map(|cause| format!("the Service has {}; {cause}", format_address_list(addresses)))
    }

    fn unmet_addresses(
        &self,
        record: &ServiceRecord,
        pools: &Pools,
        addresses: &[AddressRequest],
    ) -> Option<String> {
        let annotation = metallb_ips(&record.service)?;
        if let Ok(requested) = parse_address_list(&annotation.value)
            && requested.iter().all(|address| addresses.contains(address))
        {
            return None;
        }
        let name = &annotation.name;
        Some(match self.check_metallb_addresses(record, pools, annotation) {
            Ok(_) => overridden_message(name, &annotation.value),
            Err(refusal) if refusal.message.contains(name.as_str()) => refusal.message,
            Err(refusal) => format!("annotation {name} cannot be met, because {}", refusal.message),
        })
    }

    fn unmet_sharing_key(&self, service: &Service, addresses: &[AddressRequest]) -> Option<String> {
        let group = self.sharing_group(service)?;
        let mut of_others = self.sharing_keys.addresses(&group);
        of_others.retain(|vip| self.is_used(*vip, Some(&service.key)));
        if requested_vips(addresses)
            .any(|vip| of_others.contains(&vip) || service.has_in_status(vip))
        {
            return None;
        }
        let has_family =
            |vip: &Vip| addresses.iter().any(|address| address.family() == vip.family());
        let other = of_others.into_iter().find(has_family)?;
        Some(format!(
            "it cannot share {other} by the key {:?}: give the Services different ports, the same pool and the same \
             externalTrafficPolicy, and with Local the same selector; then create this one again",
            group.key
        ))
    }
}

fn unmet_pool(service: &Service, pools: &Pools, addresses: &[AddressRequest]) -> Option<String> {
    let request = pool_request(service)?;
    let Some(pool) = pools.named(request.name) else {
        return Some(unknown_pool_refusal(pools, service, request).message);
    };
    let is_in_pool = |vip: Vip| pools.named_covering(vip).map(key_of) == Some(key_of(pool));
    // An invalid pool does not show which addresses it is meant to have.
    if pool.is_err() || requested_vips(addresses).all(is_in_pool) {
        return None;
    }
    Some(overridden_message(request.annotation, request.name))
}

fn overridden_message(annotation: &str, value: &str) -> String {
    format!(
        "annotation {annotation} requests {value:?}, but the present address takes precedence: remove that annotation, \
         or remove {LOADBALANCER_IPS} and spec.loadBalancerIP to move the Service"
    )
}
