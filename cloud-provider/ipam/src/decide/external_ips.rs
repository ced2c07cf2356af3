//! `spec.externalIPs` of a load balancer as the weakest request for addresses. Envoy Gateway puts the
//! addresses of a Gateway there.
//!
//! The field is older than this meaning, and often has addresses of nodes. So it counts only inside a
//! pool that admits the Service, and only when an address is chosen or the field is edited.

use crate::decide::admission::fault_that_may_hide;
use crate::state::address_origin::accepted_record;
use crate::state::allocation_record::external_ips_hash;
use crate::state::pool_choice::{invalid_pool_refusal, requested_pool};
use crate::state::refusal::Refusal;
use types::address::{AddressRequest, format_address_list};
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::Service;
use types::pools::Pools;

pub(crate) const FIELD: &str = "spec.externalIPs";

/// Returns whether the field was edited since the provider has chosen the addresses. Services that 0.4.0 has
/// stored have no record of it, so the upgrade moves none.
pub(crate) fn has_edited_external_ips(service: &Service) -> bool {
    accepted_record(service).is_some_and(|current| {
        (current.is_from_pool || current.is_external)
            && current.external_ips != external_ips_hash(service)
    })
}

/// Returns the addresses in the field that count.
pub(crate) fn counting_addresses(
    service: &Service,
    pools: &Pools,
) -> Result<Vec<AddressRequest>, Refusal> {
    let mut addresses = Vec::new();
    for vip in service.options.external_ips.iter().copied() {
        if !service.families.is_empty() && !service.families.contains(&vip.family()) {
            continue;
        }
        let is_admitted = pools.admits_address(service, vip);
        // The Service waits, so that a typo does not give it another address.
        if is_admitted.is_none()
            && let Some(error) = fault_that_may_hide(pools, service, vip)
        {
            return Err(invalid_pool_refusal(error));
        }
        if is_admitted == Some(true)
            && requested_pool(pools, service)?.is_none_or(|pool| pool.covers(vip))
        {
            addresses.push(AddressRequest::Vip(vip));
        }
    }
    Ok(addresses)
}

/// Returns the warning for a Service that has `addresses`, and others in the field that count.
pub(crate) fn unmet_external_ips(
    service: &Service,
    pools: &Pools,
    addresses: &[AddressRequest],
) -> Option<String> {
    let mut unmet = counting_addresses(service, pools).ok()?;
    unmet.retain(|address| !addresses.contains(address));
    if unmet.is_empty() {
        return None;
    }
    Some(format!(
        "{FIELD} requests {}, but the present address takes precedence: put that address into the \
         annotation {LOADBALANCER_IPS}, or create the Service again without it",
        format_address_list(&unmet)
    ))
}
