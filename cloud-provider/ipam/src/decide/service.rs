//! Decides whether one Service is up to date, needs a write, or is refused.

use crate::decide::adoption::adopted_addresses;
use crate::decide::allocate::{
    AddressField, Allocation, allocate, allocate_from_any_pool, parse_requested_addresses,
};
use crate::decide::decision::ServiceDecision;
use crate::decide::edits::decide_with_annotation;
use crate::decide::moves::{add_allocation_annotations, request_to_move_from};
use crate::decide::node_pools::present_node_pool;
use crate::decide::requested::{check_requested, external_addresses, metallb_addresses};
use crate::decide::tenants::lacks_tenant_pools;
use crate::decide::unrequested::{decide_unrequested, note_check, note_removal_of_both_fields};
use crate::state::address_origin::{AddressOrigin, is_blank};
use crate::state::allocation_record::{
    missing_family, record_for_allocation, record_for_request, spec_agrees,
};
use crate::state::known_service::{KnownService, requested_vips, visible_vips};
use crate::state::pool_choice::pool_of;
use crate::state::refusal::{Refusal, RefusalWithShortage};
use crate::state::service_write::{Edit, ServiceWrite, has_provider_marks};
use crate::state::{BeforePools, IpamState};
use types::address::{AddressRequest, format_address_list};
use types::allocation_record::AllocationRecord;
use types::kubernetes::{FamilyPolicy, Service, ServiceType};
use types::reason::Reason;

pub(crate) fn decide_for_service(ipam: &IpamState, known: &KnownService) -> ServiceDecision {
    let service = &known.service;
    if ipam.is_managed(service) && !service.deleting {
        return decide_addresses(ipam, known).unwrap_or_else(ServiceDecision::Refused);
    }
    // A cloud controller puts the same finalizer on its control-plane Service; it is ours only together with our label.
    if service.options.is_cloud_control_plane && !(service.deleting && was_ours(service)) {
        return ServiceDecision::UpToDate(Vec::new());
    }
    let write = match (known.was_managed || should_clean_up(ipam, service), service.deleting) {
        (false, _) => None,
        (true, true) => Some(ServiceWrite::remove_finalizer(service)),
        (true, false) => clean_up_write(ipam, service),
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
fn should_clean_up(ipam: &IpamState, service: &Service) -> bool {
    match service.kind {
        ServiceType::LoadBalancer => service.load_balancer_class == ipam.class,
        ServiceType::Other => ipam.class.is_none() || was_ours(service),
    }
}

/// Decides the addresses of a managed Service: from its annotation, else from `spec.loadBalancerIP`, else as
/// [`choose_addresses`] says.
fn decide_addresses(
    ipam: &IpamState,
    known: &KnownService,
) -> Result<ServiceDecision, RefusalWithShortage> {
    let service = &known.service;
    if let Some(message) = &service.exceeded_limit {
        return Err(Refusal::new(Reason::LimitExceeded, &**message).into());
    }
    if lacks_tenant_pools(ipam) || (ipam.pools.is_none() && ipam.before_pools == BeforePools::Wait)
    {
        return Ok(ServiceDecision::PoolsUnknown);
    }
    if !service.dns_names().is_empty() {
        return decide_for_dns_service(ipam, known);
    }
    if let Some(decision) = decide_unrequested(ipam, known)? {
        return Ok(decision);
    }
    if !is_blank(service.loadbalancer_ips.as_deref()) {
        return decide_with_annotation(ipam, known);
    }
    let spec = service.load_balancer_ip.as_deref().unwrap_or_default();
    let mut specified = parse_requested_addresses(service, spec, AddressField::Spec)?;
    // The provider's copy in the spec has only the first address of a removed annotation.
    if let AddressOrigin::RequestRemoved(record) | AddressOrigin::Copied(record) = known.origin() {
        specified = record.addresses;
        specified
            .retain(|it| service.families.is_empty() || service.families.contains(&it.family()));
        // An address that only the record still names may have gone to another Service.
        let visible = visible_vips(service);
        let is_lost = |vip| {
            !visible.contains(&vip) && ipam.in_use.holders(vip).any(|key| *key != service.key)
        };
        specified.retain(|address| !address.vip().is_some_and(is_lost));
    }
    check_requested(ipam, known, &specified)?;
    let allocation = if specified.is_empty() {
        choose_addresses(ipam, known)?
    } else {
        fill_from_pool(ipam, known, &specified)?
    };
    let Some(allocation) = allocation else { return Ok(ServiceDecision::PoolsUnknown) };
    if let Some(name) = allocation.node_pool() {
        return Ok(ServiceDecision::OnNodes(name.to_owned()));
    }
    let mut chosen = if specified.is_empty() {
        record_for_allocation(service, &allocation.addresses, allocation.pool.is_some())
    } else {
        record_for_spec(service, &allocation.addresses)
    };
    note_check(ipam, known, &mut chosen);
    // If `spec.externalIPs` was edited with a replacement, the Service moves with the next write.
    if chosen.is_from_pool {
        chosen.external_ips = known.external_ips_before_replacement.unwrap_or(chosen.external_ips);
    }
    let Allocation { addresses, pool } = allocation;
    let mut write = ServiceWrite { pool, ..ServiceWrite::adopt(service) };
    write.annotation = Edit::Set(format_address_list(&addresses));
    if specified.is_empty() {
        write.copy_to_load_balancer_ip(service, &addresses);
        write.interface = interface_annotation_edit(ipam, service);
        if ipam.cloud.is_none() {
            note_removal_of_both_fields(service, &mut write, &mut chosen);
        }
    }
    add_allocation_annotations(ipam, &mut write, known, chosen);
    // A replaced Service first gets its addresses back, and then moves as after an edit.
    if specified.is_empty()
        && let Some(former) = request_to_move_from(ipam, known, &addresses)
    {
        write.allocated_for = Edit::Set(former);
    }
    Ok(ServiceDecision::Write(write, addresses))
}

/// Returns the addresses in the annotation of MetalLB, else those in the status, else those in
/// `spec.externalIPs`, else new ones. `None`: the pools are not known yet.
fn choose_addresses(
    ipam: &IpamState,
    known: &KnownService,
) -> Result<Option<Allocation>, RefusalWithShortage> {
    let Some(pools) = &ipam.pools else { return Ok(None) };
    let service = &known.service;
    let adopted = adopted_addresses(ipam, known, pools);
    // A replaced Service gets its addresses back first: the annotation of MetalLB may be a leftover, or may
    // request addresses that are not available yet.
    let is_restored = known.request_before_replacement.is_some()
        && adopted.as_ref().is_ok_and(|addresses| !addresses.is_empty());
    if !is_restored {
        let requested = metallb_addresses(ipam, known, pools)?;
        if !requested.is_empty() {
            return Ok(Some(Allocation::requested(&requested)));
        }
    }
    if let Some(allocation) = present_node_pool(ipam, service, pools)? {
        return Ok(Some(allocation));
    }
    let mut addresses = adopted?;
    let Some(pool) = requested_vips(&addresses).find_map(|vip| pool_of(pools, service, vip)) else {
        let external = match external_addresses(ipam, known, pools) {
            // Fall back to a pool, as the manual says. Many manifests have `spec.externalIPs` without meaning
            // it as a request.
            Err(refusal)
                if matches!(refusal.reason, Reason::StaticConflict | Reason::StaticInvalid) =>
            {
                Vec::new()
            }
            checked => checked?,
        };
        if !external.is_empty() {
            return Ok(Some(Allocation::requested(&external)));
        }
        return allocate_from_any_pool(ipam, known, pools).map(Some);
    };
    // An address that works is not given up because its pool has none of the other family.
    if missing_family(service, &addresses).is_some()
        && let Some(filled) = allocate_missing(ipam, known, &addresses, true)?
    {
        addresses = filled.addresses;
    }
    addresses.sort_by_key(|address| service.families.first() != Some(&address.family()));
    Ok(Some(Allocation { addresses, pool: Some(pool.key.clone()) }))
}

/// Decides for a Service with a DNS name in its annotation. The announcer resolves it, so the Service gets no address
/// here, and nothing is added to it. Addresses beside the name are its own like any that a user has chosen.
fn decide_for_dns_service(
    ipam: &IpamState,
    known: &KnownService,
) -> Result<ServiceDecision, RefusalWithShortage> {
    let service = &known.service;
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    let addresses = parse_requested_addresses(service, text, AddressField::Annotation)?;
    check_requested(ipam, known, &addresses)?;
    // What this provider wrote before the name was set is not true any more.
    let mut write = ServiceWrite::remove_allocation_annotations(service);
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
pub(crate) fn interface_annotation_edit(ipam: &IpamState, service: &Service) -> Edit<String> {
    let named = service.interface.as_ref().is_some_and(|name| !name.is_empty());
    match ipam.pools.as_ref().and_then(|pools| pools.options.interface(&service.key.namespace)) {
        Some(name) if !named => Edit::Set(name.to_owned()),
        _ => Edit::Keep,
    }
}

/// Removes everything that this provider has set from a Service that it does not manage any more. The interface is
/// removed only if it is the one configured for the namespace. What an applied manifest has stays.
fn clean_up_write(ipam: &IpamState, service: &Service) -> Option<ServiceWrite> {
    // A stored Service may have the allocation record alone: the clean-up of 0.4.0 left that annotation behind.
    if !has_provider_marks(service) {
        service.options.allocation_record.as_ref()?;
        return Some(ServiceWrite::remove_allocation_annotations(service));
    }
    let pools = ipam.pools.as_ref();
    let configured = pools.and_then(|pools| pools.options.interface(&service.key.namespace));
    let mut write = ServiceWrite::clean_up(service);
    let applied = service.options.applied;
    if configured.is_some() && service.interface.as_deref() == configured && !applied.interface {
        write.interface = Edit::Remove;
    }
    // A reservation is given back only after its address has left the Service.
    if ipam.cloud.is_none() && applied.annotation {
        write.annotation = Edit::Keep;
    }
    if ipam.cloud.is_none() && applied.load_balancer_ip {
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
    ipam: &IpamState,
    known: &KnownService,
    specified: &[AddressRequest],
) -> Result<Option<Allocation>, RefusalWithShortage> {
    let service = &known.service;
    let restores_family = service.is_managed && missing_family(service, specified).is_some();
    if !restores_family {
        return Ok(Some(Allocation::requested(specified)));
    }
    let allow_missing = service.family_policy == FamilyPolicy::PreferDualStack;
    allocate_missing(ipam, known, specified, allow_missing)
}

/// Adds addresses from the pool for the families that are missing in `fixed`. With `allow_missing` it returns `fixed`
/// if the pool has none.
fn allocate_missing(
    ipam: &IpamState,
    known: &KnownService,
    fixed: &[AddressRequest],
    allow_missing: bool,
) -> Result<Option<Allocation>, RefusalWithShortage> {
    let Some(pools) = &ipam.pools else { return Ok(None) };
    match allocate(ipam, known, pools, fixed) {
        Err(_) if allow_missing => Ok(Some(Allocation::requested(fixed))),
        filled => filled.map(Some),
    }
}

/// Returns whether `service` shows that this provider has managed it, and not another controller with the same finalizer.
/// Where a manifest uses our label for something else, only the annotation does.
const fn was_ours(service: &Service) -> bool {
    service.is_managed && (!service.options.applied.label || service.loadbalancer_ips.is_some())
}

/// Returns the record for `addresses` that begin with those in `spec.loadBalancerIP`.
fn record_for_spec(service: &Service, addresses: &[AddressRequest]) -> AllocationRecord {
    // If only the annotation was removed, the addresses were chosen as before.
    match service.allocation_record() {
        Some(stored) if spec_agrees(service.load_balancer_ip.as_deref(), &stored.addresses) => {
            AllocationRecord { addresses: addresses.to_vec(), ..stored }
        }
        _ => record_for_request(service, addresses),
    }
}
