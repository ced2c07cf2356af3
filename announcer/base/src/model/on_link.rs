//! Whether an address is on a link: the one rule for Warnings, `doctor` and DHCP leases.
//!
//! Interfaces and VIP groups are not chosen by it. They follow the subnets of addresses, which nodes
//! publish and have to agree on, and a deprecated prefix still works inside its segment.

use crate::model::host_network::HostNetwork;
use crate::model::interface::{HostAddress, InterfaceName};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;

/// Whether the router still wants a prefix to be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PrefixState {
    /// Its preferred lifetime is over (RFC 4862 section 5.5.4), as after a change of the prefix.
    Deprecated,
    /// Nothing says that it is going away.
    Preferred,
}

/// The prefixes of one link.
pub type LinkPrefixes = BTreeMap<IpNet, PrefixState>;

/// Prefixes that the main routing table reaches without a gateway, each with the interface.
pub type OnLinkRoutes = BTreeSet<(InterfaceName, IpNet)>;

/// Where an address is, for a host that announces it on some interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressLocation<'a> {
    /// In a preferred prefix of that interface.
    OnLink,
    /// In this deprecated prefix of that interface.
    InDeprecatedPrefix(IpNet),
    /// In a prefix of this other interface only.
    OnOtherLink(&'a InterfaceName),
    /// In no known prefix, but the interface has a /32 or /128 whose prefix is not known either.
    Unknown,
    /// In no prefix of the host.
    Outside,
}

/// Returns the prefixes of each interface that has any.
pub(crate) fn prefixes_by_interface<'a>(
    addresses: impl Iterator<Item = &'a HostAddress>,
    routes: &OnLinkRoutes,
) -> BTreeMap<InterfaceName, LinkPrefixes> {
    let mut all: BTreeMap<InterfaceName, LinkPrefixes> = BTreeMap::new();
    for address in addresses {
        let Some(subnet) = address.subnet() else { continue };
        // Old privacy addresses are deprecated all the time, so one preferred address is enough.
        let state = state_by(address);
        let known =
            all.entry(address.interface.clone()).or_default().entry(subnet).or_insert(state);
        *known = state.max(*known);
    }
    // A route has no preferred lifetime, so it counts only where no address tells more.
    for (interface, prefix) in routes {
        all.entry(interface.clone()).or_default().entry(*prefix).or_insert(PrefixState::Preferred);
    }
    all
}

/// Returns what `address` says about its prefix. A privacy address counts like a deprecated one: it
/// is derived from a stable address, which has the lifetime of the prefix.
const fn state_by(address: &HostAddress) -> PrefixState {
    // Administrators set `preferred_lft 0` on a permanent address to keep it from being a source.
    if address.is_temporary && !address.is_permanent {
        PrefixState::Deprecated
    } else {
        PrefixState::Preferred
    }
}

/// Returns the longest of `prefixes` that contains `ip`.
#[must_use]
pub fn longest_match(prefixes: &LinkPrefixes, ip: IpAddr) -> Option<(IpNet, PrefixState)> {
    let containing = prefixes.iter().filter(|(prefix, _)| prefix.contains(&ip));
    let (prefix, state) = containing.max_by_key(|(prefix, _)| prefix.prefix_len())?;
    Some((*prefix, *state))
}

/// Returns where `ip` is, if it is announced on `interface`.
#[must_use]
pub fn locate<'a>(
    network: &'a HostNetwork,
    interface: &InterfaceName,
    ip: IpAddr,
) -> AddressLocation<'a> {
    let all = network.prefixes();
    match all.get(interface).and_then(|prefixes| longest_match(prefixes, ip)) {
        Some((_, PrefixState::Preferred)) => return AddressLocation::OnLink,
        Some((prefix, PrefixState::Deprecated)) => {
            return AddressLocation::InDeprecatedPrefix(prefix);
        }
        None => {}
    }
    if let Some((other, _)) = all.iter().find(|(_, prefixes)| longest_match(prefixes, ip).is_some())
    {
        return AddressLocation::OnOtherLink(other);
    }
    if unknown_prefixes(network).any(|unknown| unknown == (interface, Family::of(ip))) {
        AddressLocation::Unknown
    } else {
        AddressLocation::Outside
    }
}

/// Returns the interfaces and families in which the host has an address without a known prefix. Clouds give a host a /32, and a
/// DHCPv6 client may get no prefix from the router.
pub(crate) fn unknown_prefixes(
    network: &HostNetwork,
) -> impl Iterator<Item = (&InterfaceName, Family)> {
    let unknown = network.other_addresses().iter().filter(|address| {
        address.is_host_prefix()
            && !address.may_be_vip()
            && network.on_link(&address.interface, address.ip).is_none()
    });
    unknown.map(|address| (&address.interface, Family::of(address.ip)))
}

#[cfg(test)]
mod tests;
