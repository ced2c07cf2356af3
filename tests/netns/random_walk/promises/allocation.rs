//! Each Service has the addresses that it asks for, or a Warning that says why not. No address is
//! given twice, and no annotation outlives its reason.

use super::Violations;
use crate::random_walk::config::GLOBAL_KEY;
use crate::random_walk::objects::{Families, FixedAddress};
use crate::random_walk::snapshot::{SeenService, Snapshot};
use kube::ResourceExt;
use std::net::IpAddr;
use tests::cluster::service::reported;
use types::address::Family;
use types::annotations::{
    ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6, ALLOCATED_FOR, ANNOUNCED_BY_POOL, EGRESS_PORTS, FENCE,
    REFUSED_ADDRESSES, SHARING_KEY,
};

/// The reasons by which the cloud provider says that a request cannot be met.
const REFUSALS: [&str; 10] = [
    "DualStackPoolMissing",
    "Exhausted",
    "FamilyUnavailable",
    "NoPool",
    "NotAllowed",
    "OutsidePool",
    "RequestNotMet",
    "StaticConflict",
    "StaticInvalid",
    "UnknownPool",
];

/// A difference between what a Service asks for and what it has.
pub(in crate::random_walk) struct Unmet {
    request: String,
    /// Whether the objects allow the request, so that a Warning will not do.
    is_possible: bool,
    /// Whether the Service gives up its addresses when the request is met.
    pub(in crate::random_walk) may_move: bool,
}

pub(super) fn check(snapshot: &Snapshot, found: &mut Violations) {
    for service in &snapshot.services {
        let SeenService { name, addresses, status, warnings, .. } = service;
        let mut report = |promise: &str, text: String| {
            let state = format!("it has {addresses:?}, status {status:?}, Warnings {warnings:?}");
            found.insert(format!("{promise} of {name}"), format!("{text}; {state}"));
        };
        if let Some(Unmet { request, is_possible, .. }) = unmet_request(snapshot, service) {
            if is_possible {
                report("request", format!("it asks for {request}, which is possible"));
            } else if !REFUSALS.iter().any(|reason| warnings.contains(*reason)) {
                report("Warning", format!("it asks for {request} in vain"));
            }
        }
        if let Some(other) = silently_unshared(snapshot, service) {
            report("sharing key", format!("{} has the same, and another address", other.name));
        }
        if let Some(text) = wrong_status(snapshot, service) {
            report("status", text);
        }
        if let Some(text) = wrong_annotation(snapshot, service) {
            report("annotations", text);
        }
    }
    for object in &snapshot.other_services {
        let name = object.name_any();
        let Some(manifest) = snapshot.objects.services.get(&name) else {
            found.insert(format!("deletion of {name}"), format!("{:?}", object.finalizers()));
            continue;
        };
        let is_added = |key: &&String| !manifest.annotations.contains_key(key.as_str());
        let added = object.annotations().keys().filter(is_added);
        let left: Vec<_> = added.chain(object.finalizers()).collect();
        if !left.is_empty() || !reported(object).is_empty() {
            let text = format!("it has another type, and still {left:?} {:?}", reported(object));
            found.insert(format!("cleanup of {name}"), text);
        }
    }
}

/// Returns the first thing that `service` asks for and does not have.
pub(in crate::random_walk) fn unmet_request(
    snapshot: &Snapshot,
    service: &SeenService,
) -> Option<Unmet> {
    let manifest = &service.manifest;
    let unmet = |request: String, is_possible| Some(Unmet { request, is_possible, may_move: true });
    if let Some(fixed) = &manifest.fixed {
        let asked = fixed.addresses();
        let has_all = asked.iter().all(|address| service.addresses.contains(address));
        if !has_all || snapshot.is_refused(service) {
            let is_possible = asked.iter().all(|address| is_available(snapshot, service, *address));
            // docs/reference/allocation.md: an edit is refused if it would give a Service one address from a pool with announcement
            // fields and one from elsewhere.
            let mixes_pools = asked.iter().any(|new| {
                let mut kept =
                    service.addresses.iter().filter(|old| old.is_ipv4() != new.is_ipv4());
                kept.any(|old| snapshot.announcing_pool(*old) != snapshot.announcing_pool(*new))
            });
            // This field replaces one address of the annotation, so a conflict of the other stays.
            let is_overruled = matches!(fixed, FixedAddress::Spec(_))
                && (mixes_pools
                    || snapshot.is_refused(service)
                    || is_told_that_fields_differ(service));
            return unmet(format!("{fixed:?}"), is_possible && !has_all && !is_overruled);
        }
    }
    let Some(first) = service.addresses.first() else {
        let pools = eligible_pools(snapshot, service);
        let is_possible = pools.iter().any(|pool| has_room(snapshot, pool, &needed(service)));
        return unmet(format!("an address of {pools:?}"), is_possible);
    };
    if snapshot.is_refused(service) {
        return unmet("an address that is refused".to_owned(), false);
    }
    let config = &snapshot.objects.config;
    let home = config.pool_of(*first);
    if let Some(pool) = manifest.pool()
        && home != Some(pool)
    {
        // An address stays when it is the pool that has changed.
        let was_from_there = service.annotation(ALLOCATED_FOR) == Some(&format!("pool={pool}"));
        let is_open = snapshot.objects.admits(pool, manifest)
            && has_room(snapshot, pool, &manifest.families.list());
        return unmet(format!("the pool {pool}"), is_open && !was_from_there);
    }
    if let Some(unmet) = unmet_families(snapshot, service, home) {
        return Some(unmet);
    }
    let is_admitted = |address: &IpAddr| {
        config.pool_of(*address).is_some_and(|pool| snapshot.objects.admits(pool, manifest))
    };
    if manifest.fixed.is_none() && !service.addresses.iter().all(is_admitted) {
        let request = "addresses of a pool that admits it".to_owned();
        return Some(Unmet { request, is_possible: false, may_move: false });
    }
    None
}

/// If both address fields were edited before a provider saw either, the annotation counts.
fn is_told_that_fields_differ(service: &SeenService) -> bool {
    let differs = service.address_in_spec().is_some_and(|ip| !service.addresses.contains(&ip));
    differs && service.manifest.fixed.is_some() && service.warnings.contains("RequestNotMet")
}

fn unmet_families(snapshot: &Snapshot, service: &SeenService, home: Option<&str>) -> Option<Unmet> {
    let manifest = &service.manifest;
    let request = format!("{:?}", manifest.families);
    let mut missing = manifest.families.list();
    if service.addresses.iter().any(|address| !missing.contains(&Family::of(*address))) {
        return Some(Unmet { request, is_possible: true, may_move: true });
    }
    missing.retain(|family| service.addresses.iter().all(|ip| Family::of(*ip) != *family));
    if missing.is_empty() {
        return None;
    }
    // An address that the user has chosen need not get a second one.
    let is_possible = manifest.fixed.is_none()
        && home.is_some_and(|pool| {
            snapshot.objects.admits(pool, manifest) && has_room(snapshot, pool, &missing)
        });
    let is_required = matches!(manifest.families, Families::Require(_));
    (is_possible || is_required).then_some(Unmet { request, is_possible, may_move: false })
}

/// Returns the families without which `service` gets no address. One that only prefers both can do
/// with the first.
fn needed(service: &SeenService) -> Vec<Family> {
    match service.manifest.families {
        Families::Prefer(first) => vec![first],
        families => families.list(),
    }
}

fn eligible_pools<'a>(snapshot: &'a Snapshot, service: &'a SeenService) -> Vec<&'a str> {
    let automatic = snapshot.objects.config.pools.iter().filter(|(_, pool)| pool.auto_assign);
    let mut pools: Vec<&str> = match service.manifest.pool() {
        Some(pool) => vec![pool],
        None => automatic.map(|(name, _)| name.as_str()).chain([GLOBAL_KEY]).collect(),
    };
    pools.retain(|pool| snapshot.objects.admits(pool, &service.manifest));
    pools
}

fn uses(service: &SeenService, address: IpAddr) -> bool {
    service.addresses.contains(&address)
        || service.status.contains(&address)
        || service.address_in_spec() == Some(address)
}

fn has_room(snapshot: &Snapshot, pool: &str, families: &[Family]) -> bool {
    let mut free = snapshot.objects.config.addresses_of(pool);
    free.retain(|address| !snapshot.services.iter().any(|service| uses(service, *address)));
    families.iter().all(|family| free.iter().any(|address| Family::of(*address) == *family))
}

/// Returns whether `service` may have `address` as a fixed one.
fn is_available(snapshot: &Snapshot, service: &SeenService, address: IpAddr) -> bool {
    let is_rival = |other: &SeenService| {
        other.name != service.name
            && other.manifest.port == service.manifest.port
            && uses(other, address)
    };
    is_admitted_as_fixed(snapshot, service, address) && !snapshot.services.iter().any(is_rival)
}

fn is_admitted_as_fixed(snapshot: &Snapshot, service: &SeenService, address: IpAddr) -> bool {
    let pool = snapshot.objects.config.pool_of(address);
    pool.is_none_or(|pool| snapshot.objects.admits(pool, &service.manifest))
}

/// Returns a Service of the same pool and sharing key that has another address, if neither has a
/// Warning about that.
fn silently_unshared<'a>(snapshot: &'a Snapshot, service: &SeenService) -> Option<&'a SeenService> {
    let key_and_pool = |it: &SeenService| {
        let first = *it.addresses.first()?;
        let has_warning = REFUSALS.iter().any(|reason| it.warnings.contains(*reason));
        if has_warning || it.manifest.fixed.is_some() {
            return None;
        }
        let key = it.manifest.annotations.get(SHARING_KEY)?.clone();
        Some((key, snapshot.objects.config.pool_of(first)?, it.manifest.families.list()))
    };
    let own = key_and_pool(service)?;
    let mut others = snapshot.services.iter().filter(|other| other.name != service.name);
    others.find(|other| key_and_pool(other).as_ref() == Some(&own) && !other.shares_with(service))
}

fn wrong_status(snapshot: &Snapshot, service: &SeenService) -> Option<String> {
    let rivals = snapshot.rivals(service);
    let shares_status =
        |other: &SeenService| other.status.iter().any(|ip| service.status.contains(ip));
    if let Some(rival) = rivals.iter().find(|rival| shares_status(rival)) {
        return Some(format!("{} has the same address and port", rival.name));
    }
    // A replaced Service takes the addresses in its status back when their pool is restored.
    let has_no_pool = |address: &IpAddr| snapshot.objects.config.pool_of(*address).is_none();
    let awaits_pool = service.addresses.is_empty() && service.status.iter().any(has_no_pool);
    if (snapshot.is_served(service) || service.addresses.is_empty())
        && !awaits_pool
        && !service.has_right_status()
    {
        return Some("the status differs from the annotation".to_owned());
    }
    let is_equal =
        |rival: &&SeenService| rival.addresses == service.addresses && rival.status.is_empty();
    let could_be_served = |it: &SeenService| snapshot.could_be_served(it);
    let has_no_winner =
        service.status.is_empty() && !rivals.is_empty() && rivals.iter().all(is_equal);
    if has_no_winner && could_be_served(service) && rivals.iter().all(|it| could_be_served(it)) {
        return Some("neither it nor a rival gets the address".to_owned());
    }
    None
}

fn wrong_annotation(snapshot: &Snapshot, service: &SeenService) -> Option<String> {
    let config = &snapshot.objects.config;
    let mut obsolete = Vec::new();
    // A Service that waits keeps it until the next write.
    if snapshot.is_served(service) && unmet_request(snapshot, service).is_none() {
        obsolete.push(FENCE);
    }
    if !service.manifest.has_egress() {
        obsolete.extend([EGRESS_PORTS, ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6]);
    }
    if let Some(key) = obsolete.iter().find(|key| service.annotation(key).is_some()) {
        return Some(format!("it still has {key}"));
    }
    let refused = service.addresses_in(REFUSED_ADDRESSES);
    let is_wrongly_refused = |address: &IpAddr| {
        let is_admitted = config
            .pool_of(*address)
            .is_some_and(|pool| snapshot.objects.admits(pool, &service.manifest));
        is_admitted || !uses(service, *address)
    };
    if refused.iter().any(is_wrongly_refused) {
        return Some(format!("{REFUSED_ADDRESSES} has {refused:?}"));
    }
    // A mark stays while its address is in no pool.
    let marked = service.addresses_in(ANNOUNCED_BY_POOL);
    let has_wrong_mark = |ip: &IpAddr| {
        let needs_mark = snapshot.announcing_pool(*ip).is_some();
        let pool = snapshot.deciding_pool(*ip);
        // A pool keeps an address only for the Services that have it.
        let is_kept_for_others = pool != config.pool_of(*ip) && !service.status.contains(ip);
        pool.is_some() && !is_kept_for_others && marked.contains(ip) != needs_mark
    };
    let is_outdated = |ip: &IpAddr| !uses(service, *ip);
    if service.addresses.iter().any(has_wrong_mark) || marked.iter().any(is_outdated) {
        return Some(format!("{ANNOUNCED_BY_POOL} has {marked:?}"));
    }
    // An address in this field stays reserved.
    let is_asked = matches!(service.manifest.fixed, Some(FixedAddress::Spec(_)))
        || is_told_that_fields_differ(service);
    let reserved = service.address_in_spec().filter(|ip| !service.addresses.contains(ip))?;
    (snapshot.is_served(service) && !is_asked).then(|| format!("spec.loadBalancerIP is {reserved}"))
}
