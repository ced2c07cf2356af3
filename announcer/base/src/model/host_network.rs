//! Interfaces of this host, their addresses and the default routes: one picture, which the link monitor publishes.
//!
//! Network managers and routing daemons remove routes and addresses in order to set them anew. So what is detected from
//! these is kept until something replaces it.

use crate::model::affected::Affected;
use crate::model::bgp_peer::PeerName;
use crate::model::interface::{
    AddressOwner, HostAddress, Interface, InterfaceName, PLACEHOLDER_ADDRESS,
};
use crate::model::links::{Links, is_host_link};
use crate::model::on_link::{
    LinkPrefixes, OnLinkRoutes, PrefixState, longest_match, prefixes_by_interface, unknown_prefixes,
};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use types::address::{Family, MacAddress, Vip};

/// Interface on which kube-proxy has the addresses of all Services in its mode `ipvs`.
pub const IPVS_INTERFACE: &str = "kube-ipvs0";
/// Interface that Cilium has on every node.
pub const CILIUM_INTERFACE: &str = "cilium_host";
/// Network plugins that take packets in tc, before nftables, by an interface that they create.
const BPF_PLUGINS: [(&str, &str); 2] =
    [(CILIUM_INTERFACE, "Cilium"), ("bpfin.cali", "Calico in eBPF mode")];
/// Network plugins that connect pods by Open vSwitch, in the same way.
const OVS_PLUGINS: [(&str, &str); 3] =
    [("antrea-gw0", "Antrea"), ("ovn0", "Kube-OVN"), ("ovn-k8s-mp0", "OVN-Kubernetes")];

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
    /// Interface of the first next hop of a default route that works.
    UplinkChanged(InterfaceName),
    /// All interfaces, with their bonds, bridges and parents.
    LinksChanged(Links),
    /// Complete set of gateways of default routes, by interface.
    GatewaysChanged(GatewaysByInterface),
    /// Complete set of prefixes that are reached without a gateway.
    OnLinkRoutesChanged(OnLinkRoutes),
    /// Complete set of families that have a default route, with or without a gateway.
    DefaultRoutesChanged(BTreeSet<Family>),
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
    /// Addresses with a subnet that were removed since their interface last got one of their family.
    removed_addresses: BTreeSet<HostAddress>,
    default_interface: Option<InterfaceName>,
    uplink: Option<InterfaceName>,
    links: Links,
    gateways: GatewaysByInterface,
    on_link_routes: OnLinkRoutes,
    /// What the addresses and those routes add up to. It is asked for each VIP.
    prefixes: BTreeMap<InterfaceName, LinkPrefixes>,
    families_with_default_route: BTreeSet<Family>,
    synced: bool,
}

impl HostNetwork {
    /// Applies an event.
    pub fn apply(&mut self, event: NetworkEvent) {
        let may_change_prefixes = match &event {
            // VIPs and the link-local addresses of pods come by the thousand.
            NetworkEvent::AddressUpdated(address) | NetworkEvent::AddressRemoved(address) => {
                !address.may_be_vip() && !address.is_link_local()
            }
            NetworkEvent::InterfaceRemoved(name) => self.prefixes.contains_key(name),
            NetworkEvent::OnLinkRoutesChanged(_) => true,
            _ => false,
        };
        self.store(event);
        if may_change_prefixes {
            let addresses = self.other_addresses.iter().chain(self.missing_addresses());
            self.prefixes = prefixes_by_interface(addresses, &self.on_link_routes);
        }
    }

    fn store(&mut self, event: NetworkEvent) {
        match event {
            NetworkEvent::InterfaceUpdated(interface) => {
                self.interfaces.insert(interface.name.clone(), interface);
            }
            NetworkEvent::InterfaceRemoved(name) => {
                self.interfaces.remove(&name);
                self.addresses.retain(|address| address.interface != name);
                self.removed_addresses.retain(|address| address.interface != name);
                self.other_addresses.retain(|address| address.interface != name);
                self.on_link_routes.retain(|(interface, _)| *interface != name);
            }
            NetworkEvent::AddressUpdated(address)
                if address.ip == PLACEHOLDER_ADDRESS && address.is_host_prefix() => {}
            NetworkEvent::AddressUpdated(address) => {
                self.remove_address(&address);
                self.removed_addresses.retain(|removed| !is_successor(&address, removed));
                if address.owner != AddressOwner::ThisProgram || !address.is_host_prefix() {
                    self.other_addresses.insert(address.clone());
                }
                self.addresses.insert(address);
            }
            NetworkEvent::AddressRemoved(address) => {
                if address.has_subnet() && self.other_addresses.contains(&address) {
                    self.removed_addresses.insert(address.clone());
                }
                self.remove_address(&address);
            }
            NetworkEvent::DefaultInterfaceChanged(Some(name)) => {
                self.default_interface = Some(name);
            }
            NetworkEvent::DefaultInterfaceChanged(None) => {}
            NetworkEvent::UplinkChanged(name) => self.uplink = Some(name),
            NetworkEvent::LinksChanged(links) => self.links = links,
            NetworkEvent::GatewaysChanged(gateways) => self.replace_gateways(gateways),
            NetworkEvent::OnLinkRoutesChanged(routes) => self.on_link_routes = routes,
            NetworkEvent::DefaultRoutesChanged(families) => {
                self.families_with_default_route = families;
            }
            NetworkEvent::InterfacesSynced => self.synced = true,
            NetworkEvent::Replaced(network) => self.clone_from(&network),
        }
    }

    /// Replaces the gateways of each interface and family for which there are new ones.
    fn replace_gateways(&mut self, gateways: GatewaysByInterface) {
        self.gateways.retain(|name, _| self.interfaces.contains_key(name));
        for (name, new) in gateways {
            let known = self.gateways.entry(name).or_default();
            known.retain(|old| new.iter().all(|gateway| gateway.is_ipv4() != old.is_ipv4()));
            known.extend(new);
        }
    }

    /// Removes an address, whatever is known of it otherwise.
    fn remove_address(&mut self, address: &HostAddress) {
        let mut known = address.clone();
        for owner in [AddressOwner::ThisProgram, AddressOwner::OtherProgram] {
            for (is_temporary, is_permanent) in
                [(false, false), (false, true), (true, false), (true, true)]
            {
                known = HostAddress { owner, is_temporary, is_permanent, ..known };
                self.addresses.remove(&known);
                self.other_addresses.remove(&known);
            }
        }
    }

    /// Applies `event` to the picture of the planner. The monitor's own picture is taken over as it is, and compared once.
    pub fn update(known: &mut Arc<Self>, event: NetworkEvent) -> Affected {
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
            && self.uplink == new.uplink
            && self.removed_addresses == new.removed_addresses
            && self.gateways == new.gateways
            && self.prefixes == new.prefixes
            // These two decide for every Service whether its address is outside the subnets.
            && self.other_addresses.is_empty() == new.other_addresses.is_empty()
            && BTreeSet::from_iter(unknown_prefixes(self)) == unknown_prefixes(new).collect()
            && self.synced == new.synced;
        // Only the addresses of other programs count: kube-vip itself may add and remove thousands.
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
        let host_address = |owner, has_flags| HostAddress {
            interface: interface.clone(),
            ip,
            prefix_len: length,
            owner,
            is_temporary: has_flags,
            is_permanent: has_flags,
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
            is_permanent: false,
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

    /// Returns the prefixes of all links, by addresses and routes, without the link-local ones.
    #[must_use]
    pub const fn prefixes(&self) -> &BTreeMap<InterfaceName, LinkPrefixes> {
        &self.prefixes
    }

    /// Returns those of `interface`.
    #[must_use]
    pub fn link_prefixes(&self, interface: &InterfaceName) -> LinkPrefixes {
        self.prefixes.get(interface).cloned().unwrap_or_default()
    }

    /// Returns the state of the prefix of `interface` that contains `ip`; `None` if none does.
    #[must_use]
    pub fn on_link(&self, interface: &InterfaceName, ip: IpAddr) -> Option<PrefixState> {
        let (_, state) = longest_match(self.prefixes.get(interface)?, ip)?;
        Some(state)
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

    /// Returns the addresses with a subnet that were removed, and that nothing has replaced: their interface has no other of
    /// the family, and they are on no other interface. Other hosts cannot reach this one by them.
    pub fn missing_addresses(&self) -> impl Iterator<Item = &HostAddress> {
        self.removed_addresses.iter().filter(|removed| {
            let mut present = self.other_addresses.iter();
            !present.any(|address| address.ip == removed.ip || is_successor(address, removed))
        })
    }

    /// Returns whether `ip` is an address of this host that is no VIP, or was one until just now.
    #[must_use]
    pub fn has_own_address(&self, ip: IpAddr) -> bool {
        let mut addresses = self.other_addresses.iter().chain(self.missing_addresses());
        addresses.any(|address| address.ip == ip && !address.may_be_vip())
    }

    /// Returns whether `ip` is a regular address of this host. Those have a subnet; VIPs are host addresses.
    #[must_use]
    pub fn has_regular_address(&self, ip: IpAddr) -> bool {
        let mut matching = self.other_addresses.iter().filter(|address| address.ip == ip);
        matching
            .any(|address| address.owner == AddressOwner::OtherProgram && !address.is_host_prefix())
    }

    /// Returns whether kube-proxy runs in mode ipvs, or has done so since the boot.
    #[must_use]
    pub fn has_ipvs(&self) -> bool {
        self.interface(&InterfaceName(IPVS_INTERFACE.to_owned())).is_some()
    }

    /// Returns the name of the network plugin, if it takes packets in tc.
    pub fn bpf_plugin(&self) -> Option<&'static str> {
        self.find_plugin(&BPF_PLUGINS)
    }

    /// Returns the name of the network plugin, if packets between pods do not pass the nftables of this host.
    pub fn plugin_beside_nftables(&self) -> Option<&'static str> {
        self.bpf_plugin().or_else(|| self.find_plugin(&OVS_PLUGINS))
    }

    fn find_plugin(&self, plugins: &[(&str, &'static str)]) -> Option<&'static str> {
        let exists = |name: &str| self.interface(&InterfaceName(name.to_owned())).is_some();
        plugins.iter().find(|(interface, _)| exists(interface)).map(|(_, plugin)| *plugin)
    }

    /// Returns the first IPv4 address that is missing on `interface`.
    #[must_use]
    pub fn missing_ipv4(&self, interface: &InterfaceName) -> Option<Ipv4Addr> {
        self.missing_addresses().find_map(|address| match address.ip {
            IpAddr::V4(ip) if address.interface == *interface => Some(ip),
            _ => None,
        })
    }

    /// Returns the interface of the default route, or of the last one while there is none. It stays when it loses its carrier,
    /// because another interface is on another segment.
    #[must_use]
    pub const fn default_interface(&self) -> Option<&InterfaceName> {
        self.default_interface.as_ref()
    }

    /// Returns the interface for VIPs that are reached by routes, for which any working next hop of the default route will do.
    #[must_use]
    pub fn uplink(&self) -> Option<&InterfaceName> {
        self.uplink.as_ref().or(self.default_interface.as_ref())
    }

    /// Returns the interfaces that lead to routers: to a gateway, or to one of these BGP `peers`.
    pub fn interfaces_to_routers<'a>(
        &'a self,
        peers: &'a [PeerName],
    ) -> impl Iterator<Item = &'a Interface> {
        self.interfaces().filter(|interface| {
            let name = &interface.name;
            let has_peer = peers.iter().any(|peer| match peer {
                // Such an address is in a subnet of every interface, also of those that lead to pods.
                PeerName::Address(IpAddr::V6(ip)) if ip.is_unicast_link_local() => false,
                PeerName::Address(ip) => self.subnets(name).any(|subnet| subnet.contains(ip)),
                PeerName::Interface(link) => *link == name.0,
            });
            has_peer || self.uplink() == Some(name) || !self.gateways(name).is_empty()
        })
    }

    /// Returns all interfaces, with their bonds, bridges and parents.
    #[must_use]
    pub const fn links(&self) -> &Links {
        &self.links
    }

    /// Returns the hardware addresses with which this host may be on a segment, except that of `interface`.
    #[must_use]
    pub fn other_macs(&self, interface: &Interface) -> BTreeSet<MacAddress> {
        let addresses = self.other_addresses.iter().chain(self.missing_addresses());
        let with_subnet: BTreeSet<&InterfaceName> = addresses
            .filter(|address| address.has_subnet())
            .map(|address| &address.interface)
            .collect();
        self.links
            .values()
            .filter(|link| {
                is_host_link(&self.links, link, with_subnet.contains(&link.interface.name))
            })
            .filter_map(|link| link.interface.mac)
            .filter(|mac| Some(*mac) != interface.mac)
            .collect()
    }

    /// Returns the gateways of default routes through `interface`; for a family that has none now, the last ones.
    #[must_use]
    pub fn gateways(&self, interface: &InterfaceName) -> BTreeSet<IpAddr> {
        self.gateways.get(interface).cloned().unwrap_or_default()
    }

    /// Returns whether a default route of `family` has a gateway.
    #[must_use]
    pub fn has_gateway(&self, family: Family) -> bool {
        self.gateways.values().flatten().any(|gateway| Family::of(*gateway) == family)
    }

    /// Returns whether the main table has a default route of `family` at present.
    #[must_use]
    pub fn has_default_route(&self, family: Family) -> bool {
        self.families_with_default_route.contains(&family)
    }

    /// Returns whether everything was listed once.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.synced
    }
}

/// Returns whether `address` takes the place of `removed` on its interface.
fn is_successor(address: &HostAddress, removed: &HostAddress) -> bool {
    address.has_subnet()
        && address.interface == removed.interface
        && address.ip.is_ipv4() == removed.ip.is_ipv4()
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
            is_permanent: false,
        })
    }

    fn own_address(ip: &str, prefix_len: u8) -> NetworkEvent {
        NetworkEvent::AddressUpdated(HostAddress {
            interface: InterfaceName("eth0".to_owned()),
            ip: ip.parse().unwrap(),
            prefix_len,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: true,
        })
    }

    #[test]
    fn placeholder_is_no_address_of_the_node() {
        let mut network = HostNetwork::default();
        network.apply(NetworkEvent::AddressUpdated(HostAddress {
            interface: InterfaceName("eth1".to_owned()),
            ip: PLACEHOLDER_ADDRESS,
            prefix_len: 32,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        }));
        assert_eq!(network, HostNetwork::default());
    }

    #[test]
    fn first_address_without_a_known_prefix_affects_all_services() {
        let mut network = Arc::default();
        let mut add =
            |ip: &str, prefix_len| HostNetwork::update(&mut network, own_address(ip, prefix_len));
        add("192.0.2.11", 24);
        assert_eq!(add("2001:db8::11", 128), Affected::Everything);
        assert_eq!(add("2001:db8::12", 128), Affected::vips(["2001:db8::12".parse().unwrap()]));
    }

    #[test]
    fn only_foreign_host_prefix_affects_its_service() {
        let mut network = Arc::default();
        HostNetwork::update(&mut network, own_address("192.0.2.11", 24));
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
        assert_eq!(planner.default_interface(), Some(&eth1));
        assert_eq!(planner.uplink(), Some(&eth1));
    }

    #[test]
    fn gateway_is_kept_until_one_of_its_family_replaces_it() {
        let name = InterfaceName("eth0".to_owned());
        let ips = |texts: &[&str]| -> BTreeSet<IpAddr> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        let mut network = HostNetwork::default();
        let interface = Interface { name: name.clone(), index: 2, mac: None, carrier: true };
        network.apply(NetworkEvent::InterfaceUpdated(interface));
        let both = ips(&["192.0.2.1", "fe80::1"]);
        network.apply(NetworkEvent::GatewaysChanged([(name.clone(), both.clone())].into()));
        network.apply(NetworkEvent::GatewaysChanged(BTreeMap::new()));
        assert_eq!(network.gateways(&name), both);
        network.apply(NetworkEvent::GatewaysChanged([(name.clone(), ips(&["192.0.2.2"]))].into()));
        assert_eq!(network.gateways(&name), ips(&["192.0.2.2", "fe80::1"]));
    }

    #[test]
    fn removed_address_is_missing_until_it_is_replaced() {
        let on = |interface: &str, ip: &str| HostAddress {
            interface: InterfaceName(interface.to_owned()),
            ip: ip.parse().unwrap(),
            prefix_len: 24,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        };
        for (added, missing) in [
            (on("eth0", "192.0.2.11"), 0),
            (on("eth0", "198.51.100.11"), 0),
            (on("br0", "192.0.2.11"), 0),
            (on("eth0", "2001:db8::11"), 1),
            (on("eth1", "198.51.100.11"), 1),
        ] {
            let mut network = HostNetwork::default();
            network.apply(NetworkEvent::AddressUpdated(on("eth0", "192.0.2.11")));
            network.apply(NetworkEvent::AddressRemoved(on("eth0", "192.0.2.11")));
            network.apply(NetworkEvent::AddressUpdated(added.clone()));
            assert_eq!(network.missing_addresses().count(), missing, "{added:?}");
        }
    }
}
