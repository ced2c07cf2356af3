//! The named pools of the test, and which Service may have which of their addresses. The rules are written out here, so
//! that the provider is not checked by its own code.

use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use types::annotations::POOL;

/// The namespace whose Services use named pools and sharing keys.
pub(super) const NAMED: &str = "named";
/// The names of the pools that admit Services of that namespace.
pub(super) const OPEN_POOLS: [&str; 3] = ["gold", "plain", "manual"];
/// The address of the pool `closed`, which admits no Service of the test.
pub(super) const CLOSED_ADDRESS: &str = "198.51.100.69";

/// The keys of the ConfigMap.
pub(super) fn keys() -> Value {
    json!({
        "pool-gold": "{addresses: 198.51.100.64/31, namespaces: [named], services: [tier=gold], priority: 2}",
        "pool-plain": "{addresses: 198.51.100.66/31, namespaces: [named], priority: 3}",
        "pool-manual": "{addresses: 198.51.100.68, namespaces: [named], auto-assign: false}",
        "pool-closed": format!("{{addresses: {CLOSED_ADDRESS}, namespaces: [other], priority: 1}}"),
    })
}

/// The addresses of the pool `name`.
pub(super) fn addresses(name: &str) -> Vec<IpAddr> {
    let hosts: &[u8] = match name {
        "gold" => &[64, 65],
        "plain" => &[66, 67],
        "manual" => &[68],
        "closed" => &[69],
        _ => &[],
    };
    hosts.iter().map(|host| Ipv4Addr::new(198, 51, 100, *host).into()).collect()
}

/// Whether `address` is in no named pool, or in one that admits `service`.
pub(super) fn admits(service: &Service, address: IpAddr) -> bool {
    let mut names = OPEN_POOLS.into_iter().chain(["closed"]);
    let Some(name) = names.find(|name| addresses(name).contains(&address)) else { return true };
    if name == "closed" || service.namespace().as_deref() != Some(NAMED) {
        return false;
    }
    name != "gold" || service.labels().get("tier").is_some_and(|tier| tier == "gold")
}

/// The addresses from which the provider chooses for a Service of [`NAMED`].
pub(super) fn candidates(service: &Service) -> Vec<IpAddr> {
    let mut candidates = match service.annotations().get(POOL) {
        Some(name) => addresses(name),
        None => [addresses("gold"), addresses("plain")].concat(),
    };
    candidates.retain(|address| admits(service, *address));
    candidates
}
