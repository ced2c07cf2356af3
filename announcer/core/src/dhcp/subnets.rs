//! What the subnets of an interface say about an address that was leased there.

use crate::model::on_link::{LinkPrefixes, PrefixState, longest_match};
use ipnet::IpNet;
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, Vip};

/// Where a leased address is among the subnets of its interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Position {
    /// In a preferred subnet.
    Preferred,
    /// In a deprecated subnet, and another one could replace it.
    Deprecated,
    /// In no subnet, and there is one that could replace it.
    Outside,
    /// In a deprecated subnet that nothing replaces, as while a router has lost its uplink.
    AwaitsPrefix,
    /// In no subnet, and there is none that could replace it, as on a VLAN without an address of the node.
    Unknown,
}

impl Position {
    /// Returns whether the network seems to have left the address behind.
    pub(super) const fn is_left_behind(self) -> bool {
        matches!(self, Self::Deprecated | Self::Outside)
    }

    /// Returns whether the interface has no subnet that the lease could be in or move to.
    pub(super) const fn lacks_subnet(self) -> bool {
        matches!(self, Self::AwaitsPrefix | Self::Unknown)
    }
}

/// The subnets of one interface, of both families. All its clients share them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subnets(Arc<LinkPrefixes>);

impl From<LinkPrefixes> for Subnets {
    fn from(prefixes: LinkPrefixes) -> Self {
        Self(Arc::new(prefixes))
    }
}

impl Subnets {
    pub(super) fn position(&self, address: Vip) -> Position {
        let state = longest_match(&self.0, address.ip()).map(|(_, state)| state);
        match (state, self.has_replacement(address)) {
            (Some(PrefixState::Preferred), _) => Position::Preferred,
            (Some(PrefixState::Deprecated), true) => Position::Deprecated,
            (Some(PrefixState::Deprecated), false) => Position::AwaitsPrefix,
            (None, true) => Position::Outside,
            (None, false) => Position::Unknown,
        }
    }

    /// Returns whether there is a subnet that a lease of `address` could move to.
    pub(super) fn has_replacement(&self, address: Vip) -> bool {
        self.replacements(address).next().is_some()
    }

    /// Returns whether `new` is in such a subnet.
    pub(super) fn can_replace(&self, address: Vip, new: Vip) -> bool {
        self.replacements(address).any(|subnet| subnet.contains(&new.ip()))
    }

    /// Returns whether `address` is global, and the only preferred prefixes are unique local ones.
    pub(super) fn lacks_global_prefix(&self, address: Vip) -> bool {
        let mut preferred = self.preferred(address.family()).peekable();
        preferred.peek().is_some()
            && preferred.all(|subnet| loses_global_reach(address.ip(), subnet.addr()))
    }

    /// Returns whether the change from `before` is a reason to confirm a lease of `address`.
    pub(super) fn casts_doubt_on(&self, address: Vip, before: &Self) -> bool {
        let position = self.position(address);
        if position.lacks_subnet() {
            return false;
        }
        // The mere return of its own subnet is none. The router's DHCP server may learn of that
        // later than this node, and would refuse a lease that is good again.
        let is_newly_left = position.is_left_behind() && position != before.position(address);
        is_newly_left || !self.replacements(address).eq(before.replacements(address))
    }

    /// Returns whether `family` has a preferred subnet that it did not have `before`.
    pub(super) fn has_new_subnet(&self, family: Family, before: &Self) -> bool {
        self.preferred(family).any(|subnet| before.0.get(&subnet) != Some(&PrefixState::Preferred))
    }

    fn preferred(&self, family: Family) -> impl Iterator<Item = IpNet> {
        let preferred = self.0.iter().filter(|(_, state)| **state == PrefixState::Preferred);
        let subnets = preferred.map(|(subnet, _)| *subnet);
        subnets.filter(move |subnet| Family::of(subnet.addr()) == family)
    }

    fn replacements(&self, address: Vip) -> impl Iterator<Item = IpNet> {
        let ip = address.ip();
        self.preferred(address.family())
            .filter(move |subnet| !subnet.contains(&ip) && !loses_global_reach(ip, subnet.addr()))
    }
}

/// Returns whether `old` is a global IPv6 address, and `new` a unique local one, which clients outside cannot reach.
pub(super) const fn loses_global_reach(old: IpAddr, new: IpAddr) -> bool {
    match (old, new) {
        (IpAddr::V6(old), IpAddr::V6(new)) => !old.is_unique_local() && new.is_unique_local(),
        _ => false,
    }
}
