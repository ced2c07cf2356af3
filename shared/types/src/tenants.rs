//! What the Services of a namespace may have where tenants are isolated (`tenant_isolation`). Both programs apply these
//! rules, each by itself: a tenant can write every annotation that the cloud provider writes.

use crate::address::{AddressRequest, AddressSource, Family, Vip};
use crate::annotations::{EGRESS, FORWARD_UPNP, HWADDR, SERVICE_INTERFACE};
use crate::dhcp::derived_mac;
use crate::kubernetes::Service;
use crate::node_status::problem::NodeProblem;
use crate::pools::{ALLOW_FEATURES_PREFIX, Feature, Pool, Pools, Supply};

/// The remedy for an address that a Service may not have.
pub const REQUEST_ANOTHER: &str = "request another address, or none";

/// Returns what a Service writes to get `feature`.
const fn feature_description(feature: Feature) -> &'static str {
    match feature {
        Feature::Dhcp => "an address by DHCP",
        Feature::MacAddress => HWADDR,
        Feature::Interface => SERVICE_INTERFACE,
        Feature::PortMapping => FORWARD_UPNP,
        Feature::Egress => EGRESS,
    }
}

/// Returns whether `service` asks for `feature`, beyond what `pools` give its namespace anyway.
fn is_requested(feature: Feature, service: &Service, pools: &Pools) -> bool {
    let namespace = &*service.key.namespace;
    let sources = || service.address_sources().unwrap_or_default().into_iter();
    match feature {
        Feature::Dhcp => sources().any(|source| match source {
            AddressSource::Request(AddressRequest::Dhcp(family)) => {
                !has_dhcp_pool(namespace, family, pools)
            }
            AddressSource::Request(AddressRequest::Vip(_)) => false,
            AddressSource::DnsName(_) => service.uses_ddns(),
        }),
        // The announcer writes the derived address back.
        Feature::MacAddress => {
            let hwaddr = service.options.dhcp.as_ref().and_then(|dhcp| dhcp.hwaddr.as_ref());
            hwaddr.is_some_and(|hwaddr| *hwaddr != derived_mac(&service.uid).to_string())
        }
        Feature::Interface => service.interface.as_deref().map(str::trim).is_some_and(|name| {
            !matches!(name, "" | "auto") && Some(name) != pools.options.interface(namespace)
        }),
        Feature::PortMapping => {
            service.options.port_mapping.as_ref().is_some_and(|mapping| mapping.requested)
        }
        Feature::Egress => service.wants_egress(),
    }
}

/// Returns whether a pool that `namespace` may use leaves the addresses of `family` to a DHCP server.
fn has_dhcp_pool(namespace: &str, family: Family, pools: &Pools) -> bool {
    let own = pools.for_namespace(namespace).and_then(|pool| pool.as_ref().ok());
    let named = pools.valid_named().filter(|pool| pool.rules.admits_namespace(namespace));
    own.into_iter().chain(named).any(|pool| *pool.supply(family) == Supply::AskDhcp)
}

/// Returns the features that `service` asks for, and that `pools` do not allow its namespace.
pub fn forbidden_features(service: &Service, pools: &Pools) -> impl Iterator<Item = Feature> {
    let is_allowed = |feature| pools.options.allows(&service.key.namespace, feature);
    Feature::ALL
        .into_iter()
        .filter(move |feature| !is_allowed(*feature) && is_requested(*feature, service, pools))
}

/// Says that `namespace` must not use `feature`, and what to do.
#[must_use]
pub fn feature_refusal(feature: Feature, namespace: &str) -> NodeProblem {
    NodeProblem::not_announced(
        format!("namespace {namespace} may not use {}", feature_description(feature)),
        format!(
            "remove it, or ask the administrator to add {feature} to \
             {ALLOW_FEATURES_PREFIX}{namespace} in the ConfigMap with the address pools"
        ),
    )
}

/// Checks that `service` may have `vip`. An invalid pool does not show which addresses it is meant to have, so those in the
/// status stay.
///
/// # Errors
/// The reason, and what to do.
pub fn check_address(service: &Service, vip: Vip, pools: &Pools) -> Result<(), NodeProblem> {
    match pools.named_covering(vip) {
        Some(Ok(pool)) => check_named_pool(service, vip, pool),
        Some(Err(_)) if service.has_in_status(vip) => Ok(()),
        Some(Err(error)) => Err(NodeProblem::not_announced(
            format!("{vip} is in an invalid pool"),
            format!("ask the administrator to correct {error}"),
        )),
        None if pools.has_unreadable_addresses() && service.has_in_status(vip) => Ok(()),
        None => check_namespace_pool(service, vip, pools),
    }
}

fn check_named_pool(service: &Service, vip: Vip, pool: &Pool) -> Result<(), NodeProblem> {
    // Tenants set labels themselves, so taking an address away for its labels would protect nobody.
    if service.has_in_status(vip) && pool.rules.admits_namespace(&service.key.namespace) {
        return Ok(());
    }
    match pool.rules.refusal(service) {
        Some(reason) => Err(NodeProblem::not_announced(
            format!("{vip} is in {}, which {reason}", pool.key),
            REQUEST_ANOTHER,
        )),
        None => Ok(()),
    }
}

fn check_namespace_pool(service: &Service, vip: Vip, pools: &Pools) -> Result<(), NodeProblem> {
    let namespace = &service.key.namespace;
    match pools.for_namespace(namespace) {
        Some(Ok(pool)) if pool.contains(vip) => Ok(()),
        // An adopted address may end in .0 or .255. The status cannot prove that: it is empty while there are no endpoints.
        Some(Ok(pool)) if pool.covers(vip) && pools.containing(vip).next().is_none() => Ok(()),
        Some(Ok(pool)) => Err(NodeProblem::not_announced(
            format!("{vip} is not in {}, the pool of namespace {namespace}", pool.key),
            "request an address of that pool, or none",
        )),
        Some(Err(_)) if service.has_in_status(vip) => Ok(()),
        Some(Err(error)) => Err(NodeProblem::not_announced(
            format!("{vip} cannot be checked against the pool of namespace {namespace}"),
            format!("ask the administrator to correct {error}"),
        )),
        None if pools.has_named() => Err(NodeProblem::not_announced(
            format!("{vip} is in no pool that namespace {namespace} may use"),
            REQUEST_ANOTHER,
        )),
        None => Err(NodeProblem::not_announced(
            format!("namespace {namespace} has no address pool, so it may not use {vip}"),
            "ask the administrator for one",
        )),
    }
}
