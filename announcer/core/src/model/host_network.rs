//! Interfaces of this host, their addresses and the default routes: one picture, which the link monitor publishes.

use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use crate::planner::state::Event;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;

/// Gateways of the default routes, by interface.
pub type GatewaysByInterface = BTreeMap<InterfaceName, BTreeSet<IpAddr>>;

/// The network configuration of this host, as far as the announcer needs it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostNetwork {
    interfaces: BTreeMap<InterfaceName, Interface>,
    addresses: BTreeSet<HostAddress>,
    default_interface: Option<InterfaceName>,
    last_default_interface: Option<InterfaceName>,
    gateways: GatewaysByInterface,
    synced: bool,
}

impl HostNetwork {
    /// Applies an event about interfaces, addresses or default routes; ignores all others.
    pub fn apply(&mut self, event: Event) {
        match event {
            Event::InterfaceUpdated(interface) => {
                self.interfaces.insert(interface.name.clone(), interface);
            }
            Event::InterfaceRemoved(name) => {
                self.interfaces.remove(&name);
                self.addresses.retain(|address| address.interface != name);
            }
            Event::AddressUpdated(address) => {
                self.remove_address(&address);
                self.addresses.insert(address);
            }
            Event::AddressRemoved(address) => self.remove_address(&address),
            Event::DefaultInterfaceChanged(interface) => {
                self.last_default_interface =
                    interface.clone().or_else(|| self.last_default_interface.take());
                self.default_interface = interface;
            }
            Event::GatewaysChanged(gateways) => self.gateways = gateways,
            Event::InterfacesSynced => self.synced = true,
            _ => {}
        }
    }

    /// Removes an address, whatever is known of it otherwise.
    fn remove_address(&mut self, address: &HostAddress) {
        let mut known = address.clone();
        for owner in [AddressOwner::ThisProgram, AddressOwner::OtherProgram] {
            for is_temporary in [false, true] {
                (known.owner, known.is_temporary) = (owner, is_temporary);
                self.addresses.remove(&known);
            }
        }
    }

    /// Returns the events that turn this picture into `new`. Removals come first, so that a name that moved to another
    /// interface is never known twice.
    #[must_use]
    pub fn events_to(&self, new: &Self) -> Vec<Event> {
        let key =
            |address: &HostAddress| (address.interface.clone(), address.ip, address.prefix_len);
        let added: Vec<&HostAddress> = new.addresses.difference(&self.addresses).collect();
        // A changed address is replaced, and never missing for a moment.
        let replaced: BTreeSet<_> = added.iter().map(|address| key(address)).collect();
        let gone = self.addresses.difference(&new.addresses);
        let gone = gone.filter(|address| !replaced.contains(&key(address))).cloned();
        let mut events: Vec<Event> = gone.map(Event::AddressRemoved).collect();
        let removed = self.interfaces.keys().filter(|name| !new.interfaces.contains_key(name));
        events.extend(removed.cloned().map(Event::InterfaceRemoved));
        let updated = new.interfaces.values();
        let updated = updated.filter(|it| self.interfaces.get(&it.name) != Some(it)).cloned();
        events.extend(updated.map(Event::InterfaceUpdated));
        events.extend(added.into_iter().cloned().map(Event::AddressUpdated));
        // Also one that came and went in the meantime, because it is the last known.
        let mut known_default = &self.default_interface;
        if self.last_default_interface != new.last_default_interface {
            known_default = &new.last_default_interface;
            events.push(Event::DefaultInterfaceChanged(known_default.clone()));
        }
        if *known_default != new.default_interface {
            events.push(Event::DefaultInterfaceChanged(new.default_interface.clone()));
        }
        if self.gateways != new.gateways {
            events.push(Event::GatewaysChanged(new.gateways.clone()));
        }
        if new.synced && !self.synced {
            events.push(Event::InterfacesSynced);
        }
        events
    }

    /// Returns the interface `name`.
    #[must_use]
    pub fn interface(&self, name: &InterfaceName) -> Option<&Interface> {
        self.interfaces.get(name)
    }

    /// Returns all interfaces, sorted by name.
    pub fn interfaces(&self) -> impl Iterator<Item = &Interface> {
        self.interfaces.values()
    }

    /// Returns the addresses of all interfaces.
    #[must_use]
    pub const fn addresses(&self) -> &BTreeSet<HostAddress> {
        &self.addresses
    }

    /// Returns the addresses that this program has added, now or in a previous process.
    pub fn our_addresses(&self) -> impl Iterator<Item = &HostAddress> {
        self.addresses.iter().filter(|address| address.owner == AddressOwner::ThisProgram)
    }

    /// Returns the interface of the default route.
    #[must_use]
    pub const fn default_interface(&self) -> Option<&InterfaceName> {
        self.default_interface.as_ref()
    }

    /// Returns the interface of the last known default route, also while there is none for a moment.
    #[must_use]
    pub const fn last_default_interface(&self) -> Option<&InterfaceName> {
        self.last_default_interface.as_ref()
    }

    /// Returns the gateways of default routes through `interface`.
    #[must_use]
    pub fn gateways(&self, interface: &InterfaceName) -> Option<&BTreeSet<IpAddr>> {
        self.gateways.get(interface)
    }

    /// Returns whether a default route of `family` has a gateway.
    #[must_use]
    pub fn has_gateway(&self, family: Family) -> bool {
        self.gateways.values().flatten().any(|gateway| Family::of(*gateway) == family)
    }

    /// Returns whether everything was listed once.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.synced
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::state::tests::facts::event;
    use proptest::collection::vec;
    use proptest::prelude::*;

    /// Applies events as the link monitor sends them: no address before its interface.
    fn network_after(events: impl IntoIterator<Item = Event>) -> HostNetwork {
        let mut network = HostNetwork::default();
        for event in events {
            let is_early = |address: &HostAddress| network.interface(&address.interface).is_none();
            if !matches!(&event, Event::AddressUpdated(address) if is_early(address)) {
                network.apply(event);
            }
        }
        network
    }

    fn eth(number: u32) -> InterfaceName {
        InterfaceName(format!("eth{number}"))
    }

    fn address(ip: &str, owner: AddressOwner) -> HostAddress {
        HostAddress {
            interface: eth(0),
            ip: ip.parse().unwrap(),
            prefix_len: 32,
            owner,
            is_temporary: false,
        }
    }

    proptest! {
        #[test]
        fn the_events_between_two_pictures_turn_one_into_the_other(
            before in vec(event(), 0..40),
            after in vec(event(), 0..40),
        ) {
            let old = network_after(before.clone());
            let new = network_after(before.into_iter().chain(after));
            let mut followed = old.clone();
            old.events_to(&new).into_iter().for_each(|event| followed.apply(event));
            prop_assert_eq!(&followed, &new);
            prop_assert_eq!(new.events_to(&new), []);
        }
    }

    #[test]
    fn an_address_whose_owner_changes_is_never_missing() {
        let other = Event::AddressUpdated(address("192.0.2.1", AddressOwner::OtherProgram));
        let ours = Event::AddressUpdated(address("192.0.2.1", AddressOwner::ThisProgram));
        let interface = Interface { name: eth(0), index: 2, mac: None, carrier: true };
        let interface = Event::InterfaceUpdated(interface);
        let old = network_after([interface.clone(), other]);
        let new = network_after([interface, ours.clone()]);
        assert_eq!(old.events_to(&new), [ours]);
    }

    #[test]
    fn a_default_interface_that_came_and_went_is_the_last_known() {
        let old = network_after([Event::DefaultInterfaceChanged(Some(eth(0)))]);
        let mut new = old.clone();
        new.apply(Event::DefaultInterfaceChanged(Some(eth(1))));
        new.apply(Event::DefaultInterfaceChanged(None));
        let expected = [Some(eth(1)), None].map(Event::DefaultInterfaceChanged);
        assert_eq!(old.events_to(&new), expected);
    }
}
