//! Warnings for Services that have addresses, but not those that one of their fields asks for.

use crate::decide::decision::ServiceDecision;
use crate::decide::external_ips::unmet_external_ips;
use crate::decide::requested::{check_metallb_addresses, external_addresses};
use crate::state::IpamState;
use crate::state::address_origin::accepted_record;
use crate::state::allocation_record::{
    external_ips_hash, labels_hash, missing_family, sharing_key_hash, spec_agrees,
};
use crate::state::known_service::{KnownService, annotated_vips, requested_vips};
use crate::state::pool_choice::{candidate_pools, key_of, unknown_pool_refusal};
use crate::state::request::{current_request, metallb_ips, pool_request};
use crate::state::service_write::{Edit, ServiceWrite};
use crate::state::sharing_keys::sharing_key;
use types::address::{AddressRequest, Vip, format_address_list, parse_address_list};
use types::allocation_record::AllocationRecord;
use types::annotations::{LOADBALANCER_IPS, POOL};
use types::kubernetes::{FamilyPolicy, Service};
use types::pools::Pools;

/// Returns the warning for a Service with this `decision`.
pub(crate) fn unmet_request(
    ipam: &IpamState,
    known: &KnownService,
    decision: &ServiceDecision,
) -> Option<String> {
    let service = &known.service;
    if !ipam.is_managed(service) || service.deleting {
        return None;
    }
    let unchanged = ServiceWrite::unchanged(service);
    let (write, addresses) = match decision {
        ServiceDecision::UpToDate(addresses) => (&unchanged, addresses),
        ServiceDecision::Write(write, addresses) => (write, addresses),
        ServiceDecision::OnNodes(_)
        | ServiceDecision::Refused(_)
        | ServiceDecision::PoolsUnknown => return None,
    };
    let mut listed = service.dns_names();
    if !addresses.is_empty() {
        listed.push(format_address_list(addresses));
    }
    if listed.is_empty() || is_followed_by_another(write, service) {
        return None;
    }
    // All are named, so that an old one does not hide the result of an edit.
    let mut causes = Vec::from_iter(unmet_spec(service, write, addresses));
    causes.extend(unmet_family(service, addresses));
    if let Some(pools) = ipam.pools.as_ref().filter(|_| !addresses.is_empty()) {
        let chosen = match &write.record {
            Edit::Set(text) => AllocationRecord::parse(text),
            Edit::Keep | Edit::Remove => accepted_record(service),
        };
        let unmet_addresses = unmet_addresses(ipam, known, pools, addresses);
        causes.extend(unmet_addresses.or_else(|| unmet_pool(service, pools, addresses)));
        // A replaced Service moves with the next write.
        if chosen.as_ref().is_none_or(|it| it.external_ips == external_ips_hash(service)) {
            let unmet = unmet_external_ips(service, pools, addresses);
            causes.extend(unmet.map(|cause| match external_addresses(ipam, known, pools) {
                Ok(_) => cause,
                Err(refusal) => {
                    format!("spec.externalIPs cannot be met, because {}", refusal.message)
                }
            }));
        }
        let is_new = requested_vips(addresses).all(|vip| !service.has_in_status(vip));
        if write.pool.is_some() && is_new {
            causes.extend(unmet_sharing_key(ipam, service, addresses));
        } else if let Some(chosen) = &chosen {
            causes.extend(unmet_edit_of_sharing_key(ipam, service, chosen));
            causes.extend(unmet_edit_of_labels(ipam, service, pools, chosen));
        }
    }
    if causes.is_empty() {
        return None;
    }
    Some(format!("the Service has {}; {}", listed.join(","), causes.join("; ")))
}

fn unmet_addresses(
    ipam: &IpamState,
    known: &KnownService,
    pools: &Pools,
    addresses: &[AddressRequest],
) -> Option<String> {
    let annotation = metallb_ips(&known.service)?;
    if let Ok(requested) = parse_address_list(&annotation.value)
        && requested.iter().all(|address| addresses.contains(address))
    {
        return None;
    }
    let name = &annotation.name;
    Some(match check_metallb_addresses(ipam, known, pools, annotation) {
        Ok(_) => overridden_message(name, &annotation.value),
        Err(refusal) if refusal.message.contains(name.as_str()) => refusal.message,
        Err(refusal) => format!("annotation {name} cannot be met, because {}", refusal.message),
    })
}

/// Returns an address of other Services with the same key, if the Service shares none with them.
fn unshared_address(
    ipam: &IpamState,
    service: &Service,
    addresses: &[AddressRequest],
) -> Option<Vip> {
    let mut of_others = ipam.sharing_keys.addresses(&ipam.sharing_group(service)?);
    of_others.retain(|vip| {
        let holders = ipam.in_use.holders(*vip).filter(|key| **key != service.key);
        holders.filter_map(|key| ipam.services.get(key)).any(|other| {
            let service_has_it = annotated_vips(&other.service).contains(vip)
                || other.service.has_in_status(*vip)
                || other.in_flight.contains(vip);
            service_has_it && sharing_key(&other.service) == sharing_key(service)
        })
    });
    if requested_vips(addresses).any(|vip| of_others.contains(&vip)) {
        return None;
    }
    let has_family = |vip: &Vip| addresses.iter().any(|address| address.family() == vip.family());
    of_others.into_iter().find(has_family)
}

fn unmet_sharing_key(
    ipam: &IpamState,
    service: &Service,
    addresses: &[AddressRequest],
) -> Option<String> {
    let other = unshared_address(ipam, service, addresses)?;
    Some(format!(
        "it cannot share {other} by the key {:?}: give the Services different ports, the same pool and the same \
         externalTrafficPolicy, and with Local the same selector; then create this one again",
        ipam.sharing_group(service)?.key
    ))
}

/// A key counts only at the moment when an address is chosen, so its edit moves nothing.
fn unmet_edit_of_sharing_key(
    ipam: &IpamState,
    service: &Service,
    chosen: &AllocationRecord,
) -> Option<String> {
    if chosen.sharing_key == sharing_key_hash(service) {
        return None;
    }
    for vip in requested_vips(&chosen.addresses).filter(|_| chosen.sharing_key.is_some()) {
        let mut holders = ipam.in_use.holders(vip).filter_map(|key| ipam.services.get(key));
        if let Some(other) = holders.find(|it| sharing_key_hash(&it.service) == chosen.sharing_key)
        {
            return Some(format!(
                "it still shares {vip} with Service {}, because a sharing key counts only when an address is chosen: \
                 put a free address into the annotation {LOADBALANCER_IPS}, or create the Service again",
                other.service.key
            ));
        }
    }
    let other = unshared_address(ipam, service, &chosen.addresses)?;
    Some(format!(
        "it does not share {other} by the key {:?}, which counts only when an address is chosen: \
         if the ports differ, put that address into the annotation {LOADBALANCER_IPS}",
        ipam.sharing_group(service)?.key
    ))
}

/// Labels count only at the moment when a pool is chosen, so their edit moves nothing.
fn unmet_edit_of_labels(
    ipam: &IpamState,
    service: &Service,
    pools: &Pools,
    chosen: &AllocationRecord,
) -> Option<String> {
    if !chosen.is_from_pool
        || chosen.labels == labels_hash(service)
        || pool_request(service).is_some()
    {
        return None;
    }
    let vip = requested_vips(&chosen.addresses).next()?;
    let candidates = candidate_pools(pools, &ipam.automatic_pools, service, None).ok()?;
    let mut earlier = candidates.into_iter().take_while(|pool| !pool.covers(vip));
    let name = earlier.find(|pool| !pool.rules.services.is_empty())?.name()?;
    Some(format!(
        "its labels select the pool {name:?}, but they count only when an address is chosen: \
         set the annotation {POOL} to that name to move the Service"
    ))
}

/// Returns whether `write` only prepares the one that meets the request.
fn is_followed_by_another(write: &ServiceWrite, service: &Service) -> bool {
    matches!(write.fence, Edit::Set(_))
        || matches!(&write.allocated_for, Edit::Set(request) if *request != current_request(service))
}

fn unmet_spec(
    service: &Service,
    write: &ServiceWrite,
    addresses: &[AddressRequest],
) -> Option<String> {
    let spec = write.resulting_spec(service)?;
    let is_resolved =
        !service.dns_names().is_empty() && spec.parse().is_ok_and(|vip| service.has_in_status(vip));
    if spec_agrees(Some(spec), addresses) || is_resolved {
        return None;
    }
    Some(format!(
        "spec.loadBalancerIP ({spec:?}) and the annotation {LOADBALANCER_IPS} disagree, and the annotation takes precedence: \
         give both the same address, or remove one of them"
    ))
}

fn unmet_family(service: &Service, addresses: &[AddressRequest]) -> Option<String> {
    if service.family_policy != FamilyPolicy::RequireDualStack || !service.dns_names().is_empty() {
        return None;
    }
    let family = missing_family(service, addresses)?;
    Some(format!(
        "RequireDualStack also needs an {family} address: add one to the annotation {LOADBALANCER_IPS}, \
         or set ipFamilyPolicy to PreferDualStack"
    ))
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
         or remove {LOADBALANCER_IPS} and spec.loadBalancerIP in one edit to move the Service"
    )
}
