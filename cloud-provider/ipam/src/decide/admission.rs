//! Checks an address against the rules of pools and tenants. `conflict` checks it against other Services.

use crate::decide::control_plane_address::is_given_by_nodes;
use crate::decide::tenants::tenant_refusal;
use crate::state::IpamState;
use crate::state::known_service::KnownService;
use crate::state::pool_choice::{invalid_pool_refusal, possible_fault};
use crate::state::refusal::Refusal;
use types::address::{AddressRequest, Vip};
use types::kubernetes::Service;
use types::pools::{ParsePoolsError, Pools};
use types::reason::Reason;

/// Returns the refusal if the Service may not request `vip`, even if that is free.
pub(crate) fn admission_refusal(
    ipam: &IpamState,
    known: &KnownService,
    vip: Vip,
) -> Option<Refusal> {
    let service = &known.service;
    if is_given_by_nodes(service, vip) {
        return None;
    }
    if let Some(refusal) = tenant_refusal(ipam, service, vip) {
        return Some(refusal);
    }
    let pool = ipam.pools.as_ref()?.named_covering(vip)?;
    // An edit of the ConfigMap or of labels takes no address away, and pools do not bind other load balancers.
    if was_assigned(known, vip) || !ipam.is_managed(service) {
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
            Some(Refusal::new(Reason::NotAllowed, message))
        }
    }
}

/// Returns whether a provider has given `vip` to the Service, and has not only planned to.
fn was_assigned(known: &KnownService, vip: Vip) -> bool {
    let service = &known.service;
    if !known.owned.contains(&vip) || service.was_refused(vip) {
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

/// A Service must not block the addresses of a pool that is not for it.
pub(crate) fn may_hold(ipam: &IpamState, known: &KnownService, vip: Vip) -> bool {
    let reason = admission_refusal(ipam, known, vip).map(|refusal| refusal.reason);
    known.service.has_in_status(vip) || reason != Some(Reason::NotAllowed)
}
