//! Tells which pool a Service would get its addresses from, and why. The answer comes from the real plan.

use crate::reconcile::reconcile;
use crate::report::snapshot::Snapshot;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::known_service::requested_vips;
use crate::state::pool_choice::pool_of;
use crate::state::request::pool_request;
use crate::state::service_write::Edit;
use std::collections::BTreeMap;
use types::address::{AddressRequest, parse_address_list};
use types::kubernetes::{Service, ServiceKey};
use types::pools::{NAMED_POOL_PREFIX, Pool, Pools};

/// What a Service would get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolChoice {
    /// The Service.
    pub service: ServiceKey,
    /// The ConfigMap key of the pool; `None` if it gets no address, or one outside all pools.
    pub pool: Option<String>,
    /// Its addresses; empty if it gets none.
    pub addresses: Vec<AddressRequest>,
    /// Why, as the words after "because".
    pub reason: String,
}

/// Returns what `services` would get if they were created in the cluster of `snapshot`, with a ConfigMap of this `data`.
#[must_use]
pub fn explain_choices(
    data: &BTreeMap<String, String>,
    services: &[Service],
    snapshot: Snapshot,
) -> Vec<PoolChoice> {
    let mut ipam = snapshot.into_state(Some(data));
    for service in services {
        ipam.apply(Event::ServiceDeleted(service.key.clone()));
        ipam.apply(Event::ServiceUpdated(service.clone()));
    }
    reconcile(&mut ipam);
    let Some(pools) = &ipam.pools else { return Vec::new() };
    services.iter().map(|service| explain_choice(&ipam, pools, service)).collect()
}

/// Returns what the plan of `ipam` gives `service`.
pub(crate) fn explain_choice(ipam: &IpamState, pools: &Pools, service: &Service) -> PoolChoice {
    let key = &service.key;
    let nothing = |reason: &str| PoolChoice {
        service: key.clone(),
        pool: None,
        addresses: Vec::new(),
        reason: reason.to_owned(),
    };
    if !ipam.is_managed(service) || service.deleting {
        return nothing("it is not a load balancer that this provider serves");
    }
    if let Some(refusal) = ipam.plan.refusals.get(key) {
        return nothing(&refusal.message);
    }
    if let Some(name) = ipam.node_ports.members.get(key) {
        return PoolChoice {
            pool: Some(format!("{NAMED_POOL_PREFIX}{name}")),
            ..nothing("that pool admits it, and its ports are free on the addresses of the nodes")
        };
    }
    if !service.dns_names().is_empty() {
        return nothing("it uses the addresses of a DNS name");
    }
    let write = ipam.plan.writes.get(key);
    let addresses = match write.map(|write| &write.annotation) {
        Some(Edit::Set(text)) => parse_address_list(text).unwrap_or_default(),
        _ => service.requested_addresses().unwrap_or_default(),
    };
    if addresses.is_empty() {
        return nothing("it has no pool, and its address is reserved at Equinix Metal");
    }
    let chosen = write.and_then(|write| pools.get(write.pool.as_deref()?)?.as_ref().ok());
    let mut reason = match chosen {
        Some(pool) => reason_for_pool(ipam, service, pool, &addresses),
        None => "it requests that address".to_owned(),
    };
    if let Some(warning) = ipam.plan.unmet_requests.get(key) {
        reason = format!("{reason} ({warning})");
    }
    let pool =
        chosen.or_else(|| requested_vips(&addresses).find_map(|vip| pool_of(pools, service, vip)));
    PoolChoice { service: key.clone(), pool: pool.map(|pool| pool.key.clone()), addresses, reason }
}

fn reason_for_pool(
    ipam: &IpamState,
    service: &Service,
    pool: &Pool,
    addresses: &[AddressRequest],
) -> String {
    if requested_vips(addresses).any(|vip| service.has_in_status(vip)) {
        return "its status has that address".to_owned();
    }
    if let Some(request) = pool_request(service)
        && pool.name() == Some(request.name)
    {
        return format!("annotation {} requests that pool", request.annotation);
    }
    if let Some(group) = ipam.sharing_group(service)
        && requested_vips(addresses).any(|vip| ipam.is_used(vip, Some(&service.key)))
    {
        return format!("it shares the address by the key {:?}", group.key);
    }
    if pool.is_private() {
        return format!("that is the pool of namespace {}", service.key.namespace);
    }
    if pool.name().is_none() {
        return "neither its namespace nor an automatic named pool has an address for it"
            .to_owned();
    }
    "that is the first automatic pool, by priority and name, that admits it and has a free address"
        .to_owned()
}
