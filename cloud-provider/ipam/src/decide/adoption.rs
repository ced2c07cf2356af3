//! Decides which addresses of its status a Service keeps when no field names them.

use crate::decide::admission::fault_that_may_hide;
use crate::decide::allocate::wanted_families;
use crate::decide::conflict::{conflict_refusal_for, has_rival};
use crate::decide::control_plane_address::is_given_by_nodes;
use crate::decide::tenants::tenant_refusal;
use crate::state::IpamState;
use crate::state::known_service::{KnownService, is_only_external};
use crate::state::pool_choice::{candidate_pools, invalid_pool_refusal, pool_of};
use crate::state::refusal::Refusal;
use types::address::{AddressRequest, Vip};
use types::kubernetes::Service;
use types::pools::{Pool, Pools};

/// Returns the addresses in the status that the Service keeps, one for each family. They are in use already, so the rules
/// for new addresses do not apply: they may be shared, or end in .0 or .255.
pub(crate) fn adopted_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
) -> Result<Vec<AddressRequest>, Refusal> {
    let service = &known.service;
    let mut adopted: Vec<AddressRequest> = Vec::new();
    let mut vips = Vec::new();
    // The status of a replaced Service is empty without endpoints, and lags behind a move.
    if known.request_before_replacement.is_some() {
        vips.extend(known.owned.iter().copied());
        vips.retain(|vip| !is_needed_by_others(ipam, *vip, service));
    }
    vips.extend(service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok()));
    for vip in vips {
        if adopted.iter().any(|address| address.family() == vip.family()) {
            continue;
        }
        if let Some(pool) = pool_of(pools, service, vip) {
            if may_adopt(ipam, known, pools, pool, vip) {
                adopted.push(AddressRequest::Vip(vip));
            }
        } else if let Some(error) = fault_that_may_hide(pools, service, vip) {
            // The Service waits, so that a typo does not give it another address.
            return Err(invalid_pool_refusal(error));
        }
    }
    Ok(adopted)
}

fn is_needed_by_others(ipam: &IpamState, vip: Vip, service: &Service) -> bool {
    let others = ipam.in_use.holders(vip).filter(|key| **key != service.key);
    ipam.in_use.reserver(vip).is_some()
        || others.filter_map(|key| ipam.services.get(key)).any(|it| !is_only_external(it, vip))
}

fn may_adopt(ipam: &IpamState, known: &KnownService, pools: &Pools, pool: &Pool, vip: Vip) -> bool {
    let service = &known.service;
    // Users remove the addresses that we wrote, or request another pool, to get an address of the right pool.
    let is_replaced = known.request_before_replacement.is_some();
    if service.is_managed || (known.has_edited_request() && !is_replaced) {
        let candidates =
            candidate_pools(pools, &ipam.automatic_pools, service, None).unwrap_or_default();
        if candidates.iter().all(|candidate| candidate.key != pool.key) {
            return false;
        }
    }
    // The status may be left from a request that was refused, or for the control-plane address.
    if service.was_refused(vip)
        || is_given_by_nodes(service, vip)
        || (service.is_managed && has_rival(ipam, service, vip))
    {
        return false;
    }
    wanted_families(service, pool).contains(&vip.family())
        && pool.rules.admits_namespace(&service.key.namespace)
        && tenant_refusal(ipam, service, vip).is_none()
        && conflict_refusal_for(ipam, known, &[vip], None).is_none()
}
