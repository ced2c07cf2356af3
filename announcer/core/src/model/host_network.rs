//! Interfaces of this host, their addresses and the default routes: one picture, which the link monitor publishes.

use crate::model::affected::Affected;
use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Family;
use types::address::Vip;

/// Gateways of the default routes, by interface.
pub type GatewaysByInterface = BTreeMap<InterfaceName, BTreeSet<IpAddr>>;

/// A change of the network configuration of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkEvent {
    /// An interface was added or changed.
    InterfaceUpdated(Interface),
    /// An interface was removed.
    InterfaceRemoved(InterfaceName),
    /// An address was added to an interface or changed.
    AddressUpdated(HostAddress),
    /// An address was removed from an interface.
    AddressRemoved(HostAddress),
    /// Interface of the default route: of the IPv4 one if there is one, otherwise of the IPv6 one.
    DefaultInterfaceChanged(Option<InterfaceName>),
    /// Complete set of gateways of default routes, by interface.
    GatewaysChanged(GatewaysByInterface),
    /// The initial list of interfaces, addresses and default routes is complete.
    InterfacesSynced,
    /// The result of any number of these changes, for a reader that may lag behind.
    Replaced(Arc<HostNetwork>),
}

/// The network configuration of this host, as far as the announcer needs it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HostNetwork {
    interfaces: BTreeMap<InterfaceName, Interface>,
    addresses: BTreeSet<HostAddress>,
    /// Those that are no VIPs of ours, of which an owner has thousands.
    other_addresses: BTreeSet<HostAddress>,
    default_interface: Option<InterfaceName>,
    last_default_interface: Option<InterfaceName>,
    gateways: GatewaysByInterface,
    synced: bool,
}

impl HostNetwork {
    /// Applies an event.
    pub fn apply(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::InterfaceUpdated(interface) => {
                self.interfaces.insert(interface.name.clone(), interface);
            }
            NetworkEvent::InterfaceRemoved(name) => {
                self.interfaces.remove(&name);
                self.addresses.retain(|address| address.interface != name);
                self.other_addresses.retain(|address| address.interface != name);
            }
            NetworkEvent::AddressUpdated(address) => {
                self.remove_address(&address);
                if address.owner != AddressOwner::ThisProgram || !address.is_host_prefix() {
                    self.other_addresses.insert(address.clone());
                }
                self.addresses.insert(address);
            }
            NetworkEvent::AddressRemoved(address) => self.remove_address(&address),
            NetworkEvent::DefaultInterfaceChanged(interface) => {
                self.last_default_interface =
                    interface.clone().or_else(|| self.last_default_interface.take());
                self.default_interface = interface;
            }
            NetworkEvent::GatewaysChanged(gateways) => self.gateways = gateways,
            NetworkEvent::InterfacesSynced => self.synced = true,
            NetworkEvent::Replaced(network) => self.clone_from(&network),
        }
    }

    /// Removes an address, whatever is known of it otherwise.
    fn remove_address(&mut self, address: &HostAddress) {
        let mut known = address.clone();
        for owner in [AddressOwner::ThisProgram, AddressOwner::OtherProgram] {
            for is_temporary in [false, true] {
                (known.owner, known.is_temporary) = (owner, is_temporary);
                self.addresses.remove(&known);
                self.other_addresses.remove(&known);
            }
        }
    }

    /// Applies `event` to the picture of the planner. The monitor's own picture is taken over as it is, and compared once.
    pub(crate) fn update(known: &mut Arc<Self>, event: NetworkEvent) -> Affected {
        let new = if let NetworkEvent::Replaced(new) = event {
            new
        } else {
            let mut new = Self::clone(known);
            new.apply(event);
            Arc::new(new)
        };
        Affected::by_replacing(known, new, |known, new| known.affected_by(new))
    }

    fn affected_by(&self, new: &Self) -> Affected {
        let changed: Vec<_> = self.addresses.symmetric_difference(&new.addresses).collect();
        let only_host_prefixes = changed.iter().all(|address| address.is_host_prefix())
            && self.interfaces == new.interfaces
            && self.default_interface == new.default_interface
            && self.last_default_interface == new.last_default_interface
            && self.gateways == new.gateways
            && self.synced == new.synced;
        // An owner adds and removes thousands of its own.
        let foreign = changed.iter().filter(|address| address.owner == AddressOwner::OtherProgram);
        let vips = foreign.filter_map(|address| Vip::new(address.ip).ok());
        if only_host_prefixes { Affected::vips(vips) } else { Affected::Everything }
    }

    /// Returns `true` if `ip` is on `interface` as a host address (/32 or /128), no matter who added it.
    #[must_use]
    pub fn has_host_address(&self, interface: &InterfaceName, ip: IpAddr) -> bool {
        self.host_addresses(interface, ip).next().is_some()
    }

    fn host_addresses(
        &self,
        interface: &InterfaceName,
        ip: IpAddr,
    ) -> impl Iterator<Item = &HostAddress> {
        let length = if ip.is_ipv4() { 32 } else { 128 };
        let (us, other) = (AddressOwner::ThisProgram, AddressOwner::OtherProgram);
        let host_address = |owner, is_temporary| HostAddress {
            interface: interface.clone(),
            ip,
            prefix_len: length,
            owner,
            is_temporary,
        };
        self.addresses.range(host_address(us, false)..=host_address(other, true))
    }

    /// Returns `true` if `interface` has IPv6, which gives it a link-local address at least.
    #[must_use]
    pub fn has_ipv6(&self, interface: &InterfaceName) -> bool {
        let lowest = HostAddress {
            interface: interface.clone(),
            ip: std::net::Ipv6Addr::UNSPECIFIED.into(),
            prefix_len: 0,
            owner: AddressOwner::ThisProgram,
            is_temporary: false,
        };
        let on_interface = self
            .other_addresses
            .range(lowest..)
            .take_while(|address| address.interface == *interface);
        on_interface.into_iter().any(|address| !address.is_host_prefix())
    }

    /// Returns the subnets that `interface` has an address in.
    pub fn subnets(&self, interface: &InterfaceName) -> impl Iterator<Item = IpNet> {
        let addresses = self.other_addresses.iter().filter(|address| !address.is_host_prefix());
        let on_interface = addresses.filter(move |address| address.interface == *interface);
        on_interface.filter_map(|address| IpNet::new(address.ip, address.prefix_len).ok())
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

    /// Returns the addresses of all interfaces, without our VIPs.
    #[must_use]
    pub const fn other_addresses(&self) -> &BTreeSet<HostAddress> {
        &self.other_addresses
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
    pub fn gateways(&self, interface: &InterfaceName) -> BTreeSet<IpAddr> {
        self.gateways.get(interface).cloned().unwrap_or_default()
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

    fn address(prefix_len: u8, owner: AddressOwner) -> NetworkEvent {
        let (interface, ip) = (InterfaceName("eth0".to_owned()), [192, 0, 2, 1].into());
        NetworkEvent::AddressUpdated(HostAddress {
            interface,
            ip,
            prefix_len,
            owner,
            is_temporary: false,
        })
    }

    #[test]
    fn only_foreign_host_prefix_affects_its_service() {
        let mut network = Arc::default();
        let mut update =
            |prefix_len, owner| HostNetwork::update(&mut network, address(prefix_len, owner));
        let its_service = Affected::vips(["192.0.2.1".parse().unwrap()]);
        assert_eq!(update(32, AddressOwner::ThisProgram), Affected::NODE);
        assert_eq!(update(32, AddressOwner::ThisProgram), Affected::Nothing);
        assert_eq!(update(32, AddressOwner::OtherProgram), its_service);
        assert_eq!(update(32, AddressOwner::ThisProgram), its_service);
        assert_eq!(update(24, AddressOwner::OtherProgram), Affected::Everything);
    }

    #[test]
    fn default_interface_that_came_and_went_is_the_last_known() {
        let (mut monitor, mut planner) = (HostNetwork::default(), Arc::default());
        let eth1 = InterfaceName("eth1".to_owned());
        monitor.apply(NetworkEvent::DefaultInterfaceChanged(Some(eth1.clone())));
        monitor.apply(NetworkEvent::DefaultInterfaceChanged(None));
        let affected = HostNetwork::update(&mut planner, NetworkEvent::Replaced(Arc::new(monitor)));
        assert_eq!(affected, Affected::Everything);
        assert_eq!(
            (planner.default_interface(), planner.last_default_interface()),
            (None, Some(&eth1))
        );
    }
}
