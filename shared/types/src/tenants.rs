//! What the Services of a namespace may have where tenants are isolated (`tenant_isolation`). Both programs apply these
//! rules, each by itself: a tenant can write every annotation that the cloud provider writes.

use crate::address::{AddressRequest, AddressSource, Vip};
use crate::annotations::{FORWARD_UPNP, HWADDR, SERVICE_INTERFACE};
use crate::dhcp::derived_mac;
use crate::kubernetes::Service;
use crate::pools::{ALLOW_FEATURES_PREFIX, Pools, Supply};
use std::fmt;
use std::str::FromStr;

/// A feature that reaches beyond the namespace of a Service, so that the administrator has to allow it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// An address from a DHCP server.
    Dhcp,
    /// A hardware address of its own choice for a DHCP lease.
    MacAddress,
    /// An interface of its own choice.
    Interface,
    /// Ports that the router forwards.
    PortMapping,
}

impl Feature {
    /// All features.
    pub const ALL: [Self; 4] = [Self::Dhcp, Self::MacAddress, Self::Interface, Self::PortMapping];

    /// Returns its name in the ConfigMap.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Dhcp => "dhcp",
            Self::MacAddress => "mac-address",
            Self::Interface => "interface",
            Self::PortMapping => "port-mapping",
        }
    }

    /// Returns what a Service writes to get it.
    const fn request(self) -> &'static str {
        match self {
            Self::Dhcp => "an address by DHCP",
            Self::MacAddress => HWADDR,
            Self::Interface => SERVICE_INTERFACE,
            Self::PortMapping => FORWARD_UPNP,
        }
    }

    /// Returns whether `service` asks for it, beyond what `pools` give its namespace anyway.
    fn is_requested(self, service: &Service, pools: &Pools) -> bool {
        let namespace = &*service.key.namespace;
        let pool = || pools.for_namespace(namespace)?.as_ref().ok();
        let sources = || service.address_sources().unwrap_or_default().into_iter();
        match self {
            Self::Dhcp => sources().any(|source| match source {
                AddressSource::Request(AddressRequest::Dhcp(family)) => {
                    pool().is_none_or(|pool| *pool.supply(family) != Supply::AskDhcp)
                }
                AddressSource::Request(AddressRequest::Vip(_)) => false,
                AddressSource::DnsName(_) => service.uses_ddns(),
            }),
            // The announcer writes the derived address back.
            Self::MacAddress => {
                let hwaddr = service.options.dhcp.as_ref().and_then(|dhcp| dhcp.hwaddr.as_ref());
                hwaddr.is_some_and(|hwaddr| *hwaddr != derived_mac(&service.uid).to_string())
            }
            Self::Interface => service.interface.as_deref().map(str::trim).is_some_and(|name| {
                !matches!(name, "" | "auto") && Some(name) != pools.options.interface(namespace)
            }),
            Self::PortMapping => {
                service.options.port_mapping.as_ref().is_some_and(|mapping| mapping.requested)
            }
        }
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Feature {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|feature| feature.name() == text).ok_or_else(|| {
            format!("{text:?} is not one of {}", Self::ALL.map(Self::name).join(", "))
        })
    }
}

/// Returns the features that `service` asks for, and that `pools` do not allow its namespace.
pub fn forbidden_features(service: &Service, pools: &Pools) -> impl Iterator<Item = Feature> {
    let is_allowed = |feature| pools.options.allows(&service.key.namespace, feature);
    Feature::ALL
        .into_iter()
        .filter(move |feature| !is_allowed(*feature) && feature.is_requested(service, pools))
}

/// Says that `namespace` must not use `feature`, and what to do.
#[must_use]
pub fn feature_refusal(feature: Feature, namespace: &str) -> String {
    format!(
        "namespace {namespace} may not use {}: remove it, or ask the administrator to add {feature} to \
         {ALLOW_FEATURES_PREFIX}{namespace} in the ConfigMap with the address pools",
        feature.request()
    )
}

/// Checks that `service` may have `vip`. An invalid pool does not show which addresses it is meant to have, so those in the
/// status stay.
///
/// # Errors
/// The reason, and what to do.
pub fn check_address(service: &Service, vip: Vip, pools: &Pools) -> Result<(), String> {
    let namespace = &service.key.namespace;
    match pools.for_namespace(namespace) {
        Some(Ok(pool)) if pool.contains(vip) => Ok(()),
        Some(Ok(pool)) => Err(format!(
            "{vip} is not in {}, the pool of namespace {namespace}: request an address of that pool, or none",
            pool.key
        )),
        Some(Err(_)) if service.has_in_status(vip) => Ok(()),
        Some(Err(error)) => Err(format!(
            "{vip} cannot be checked against the pool of namespace {namespace}: ask the administrator to correct {error}"
        )),
        None => Err(format!(
            "namespace {namespace} has no address pool, so it may not use {vip}: ask the administrator for one"
        )),
    }
}
