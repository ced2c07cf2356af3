//! Warnings for Services that keep an address although it is not in a pool for them any more, after an
//! edit of the pools or of their labels.

use crate::state::IpamState;
use crate::state::address_origin::accepted_record;
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::pool_choice::pool_of;
use crate::state::request::allocated_from;
use crate::state::sorted_vec_set::SortedVecSet;
use types::address::Vip;
use types::allocation_record::AllocationRecord;
use types::kubernetes::Service;
use types::placement::known_pools::{KnownPools, Obstacle};
use types::placement::place;
use types::placement::settings::Modes;
use types::pools::Pools;
use types::renumbering::with_command;

pub(crate) fn outside_pool_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    before: &[Pools],
) -> SortedVecSet<Vip> {
    let service = &known.service;
    let mut outside = SortedVecSet::default();
    if !ipam.is_managed(service) || service.deleting {
        return outside;
    }
    for vip in known.owned.iter().copied().filter(|vip| keeps(ipam, service, *vip)) {
        let was_outside = known.outside_pool.contains(&vip);
        let is_outside = match pools.admits_address(service, vip) {
            Some(true) => false,
            // A fixed address need not be in a pool. Only the former pools show that it was.
            Some(false) => {
                was_outside
                    || before.iter().any(|former| former.admits_address(service, vip) == Some(true))
                    || was_in_pool(ipam, service, vip, pools)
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
fn keeps(ipam: &IpamState, service: &Service, vip: Vip) -> bool {
    if ipam.plan.writes.get(&service.key).is_some_and(|write| write.changes_addresses()) {
        return false;
    }
    // A typing error in the annotation takes no address away.
    let Ok(requested) = service.requested_addresses() else { return true };
    requested_vips(&requested).any(|requested| requested == vip)
}

/// Returns whether the Service itself shows that `vip` is or was in a pool.
fn was_in_pool(ipam: &IpamState, service: &Service, vip: Vip, pools: &Pools) -> bool {
    // Tenants can write the mark, but not the status.
    let was_announced = service.has_in_status(vip) && service.marked_vips().any(|it| it == vip);
    if pools.named_covering(vip).is_some() || was_announced {
        return true;
    }
    let Some(current) = accepted_record(service) else { return false };
    // Without a pool, the provider has the address from the cloud.
    if current.is_from_pool && ipam.cloud.is_none() {
        return true;
    }
    allocated_from(service).is_some()
        && requested_vips(&current.addresses).all(|it| pool_of(pools, service, it).is_none())
}

/// Returns whether one of the `wanted` addresses was in a pool for the Service, and is not known to be now.
pub(crate) fn may_have_left_pool(
    ipam: &IpamState,
    service: &Service,
    wanted: &AllocationRecord,
    pools: &Pools,
) -> bool {
    requested_vips(&wanted.addresses).any(|vip| {
        pools.admits_address(service, vip) != Some(true)
            && (wanted.is_from_pool || was_in_pool(ipam, service, vip, pools))
    })
}

pub(crate) fn outside_pool_message(
    known: &KnownService,
    pools: &Pools,
    known_pools: &KnownPools,
) -> Option<String> {
    if known.outside_pool.is_empty() {
        return None;
    }
    let service = &known.service;
    let addresses: Vec<_> = known.outside_pool.iter().map(ToString::to_string).collect();
    let addresses = addresses.join(" and ");
    let vips = Vec::from_iter(known.outside_pool.iter().copied());
    if let Err(Obstacle::PoolUnknown(vip)) = place(service, &vips, known_pools, Modes::default())
        && known_pools.name_of(vip).is_none()
    {
        let message = format!(
            "the Service is not announced, because no pool has {addresses} any more: restore the pool"
        );
        return Some(with_command(&message, service, Some(pools)));
    }
    let pool = match pools.for_namespace(&service.key.namespace) {
        _ if pools.has_named() => "in a pool that it may use".to_owned(),
        Some(Ok(pool)) => format!("in {}", pool.key),
        _ => "in any pool".to_owned(),
    };
    let message = format!("the Service keeps {addresses}, no longer {pool}");
    Some(with_command(&message, service, Some(pools)))
}
