//! Which interfaces need a fence, and what its rules depend on.

pub mod scope;
pub mod table;

use crate::model::host_network::HostNetwork;
use crate::model::interface::{HostAddress, Interface, InterfaceName, InterfaceVip};
use crate::model::vip_groups::OwnershipByInterface;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

/// The fences of this node.
pub type WantedFences = BTreeMap<InterfaceName, WantedFence>;

/// The fence of one interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedFence {
    /// Kernel index of the interface.
    pub index: u32,
    /// Whether hellos can leave it.
    pub carrier: bool,
    /// What this node is there.
    pub role: FenceRole,
    /// Our addresses that are installed or about to be.
    pub addresses: Arc<BTreeSet<IpAddr>>,
    /// Other Ethernet interfaces with an address in one of its subnets, such as a second network card or a macvlan.
    pub others: Vec<InterfaceName>,
    /// An IPv4 address of the node on it.
    pub ipv4: Option<Ipv4Addr>,
    /// An IPv6 address of the node on it, link-local if there is one.
    pub ipv6: Option<Ipv6Addr>,
}

/// What a node is on an interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FenceRole {
    /// The election has not settled.
    Undecided,
    /// It owns nothing.
    Standby,
    /// It owns a VIP group.
    Owner,
    /// It owns nothing, and keeps the addresses of the process before it. No hello opens the fence for those.
    KeepsInherited,
}

/// Returns a fence for each interface that has an election, an address of ours, or one of the `wanted` addresses.
#[must_use]
pub fn wanted_fences(
    ownership: &OwnershipByInterface,
    wanted: &BTreeSet<InterfaceVip>,
    network: &HostNetwork,
) -> WantedFences {
    let mut by_interface: BTreeMap<_, Vec<IpAddr>> =
        ownership.keys().map(|name| (name, Vec::new())).collect();
    let installed = network.our_addresses().map(|address| (&address.interface, address.ip));
    for (name, ip) in
        installed.chain(wanted.iter().map(|address| (&address.interface, address.vip.ip())))
    {
        by_interface.entry(name).or_default().push(ip);
    }
    let of_node: Vec<_> =
        network.other_addresses().iter().filter(|address| !address.may_be_vip()).collect();
    let fences = by_interface.into_iter().filter_map(|(name, addresses)| {
        let interface = network.interface(name)?;
        let own =
            of_node.iter().filter(|address| address.interface == *name).map(|address| address.ip);
        let ipv6 =
            own.clone().filter_map(|ip| if let IpAddr::V6(ip) = ip { Some(ip) } else { None });
        let fence = WantedFence {
            index: interface.index,
            carrier: interface.carrier,
            role: match ownership.get(name).filter(|ownership| ownership.settled) {
                None => FenceRole::Undecided,
                Some(owned) if owned.groups.is_empty() => FenceRole::Standby,
                Some(_) => FenceRole::Owner,
            },
            addresses: Arc::new(addresses.into_iter().collect()),
            others: interfaces_sharing_subnet(interface, &of_node, network),
            ipv4: own.clone().find_map(|ip| if let IpAddr::V4(ip) = ip { Some(ip) } else { None }),
            ipv6: ipv6.min_by_key(|ip| !ip.is_unicast_link_local()),
        };
        Some((name.clone(), fence))
    });
    fences.collect()
}

fn interfaces_sharing_subnet(
    interface: &Interface,
    of_node: &[&HostAddress],
    network: &HostNetwork,
) -> Vec<InterfaceName> {
    let with_subnet =
        of_node.iter().filter(|address| !address.is_host_prefix() && !address.is_link_local());
    let subnets = with_subnet.filter_map(|address| {
        Some((&address.interface, IpNet::new(address.ip, address.prefix_len).ok()?))
    });
    let (own, others): (Vec<_>, Vec<_>) = subnets.partition(|(name, _)| **name == interface.name);
    let overlaps =
        |one: &IpNet| own.iter().any(|(_, subnet)| subnet.contains(one) || one.contains(subnet));
    let is_ethernet =
        |name| network.interface(name).is_some_and(|interface| interface.mac.is_some());
    let others = others.into_iter().filter(|(name, subnet)| overlaps(subnet) && is_ethernet(*name));
    others.map(|(name, _)| name.clone()).collect::<BTreeSet<_>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::host_network::NetworkEvent;
    use crate::model::interface::AddressOwner;
    use crate::model::vip_groups::Ownership;
    use types::address::MacAddress;

    fn fence(name: &str) -> WantedFence {
        let mut network = HostNetwork::default();
        let addresses = [
            ("eth0", "192.0.2.7", 32, AddressOwner::ThisProgram),
            ("eth0", "192.0.2.11", 24, AddressOwner::OtherProgram),
            ("eth0", "2001:db8::11", 64, AddressOwner::OtherProgram),
            ("eth0", "fe80::11", 64, AddressOwner::OtherProgram),
            ("eth1", "192.0.2.12", 25, AddressOwner::OtherProgram),
            ("eth2", "198.51.100.1", 24, AddressOwner::OtherProgram),
            ("cali1", "fe80::1", 64, AddressOwner::OtherProgram),
            ("kube-ipvs0", "192.0.2.7", 32, AddressOwner::OtherProgram),
        ];
        for (index, (name, ip, prefix_len, owner)) in (2..).zip(addresses) {
            let (interface, ip) = (InterfaceName(name.to_owned()), ip.parse().unwrap());
            let mac = Some(MacAddress::new([2, 0, 0, 0, 0, 1]));
            let updated = Interface { name: interface.clone(), index, mac, carrier: true };
            network.apply(NetworkEvent::InterfaceUpdated(updated));
            let address = HostAddress {
                interface,
                ip,
                prefix_len,
                owner,
                is_temporary: false,
                is_permanent: false,
            };
            network.apply(NetworkEvent::AddressUpdated(address));
        }
        let name = InterfaceName(name.to_owned());
        let ownership = [(name.clone(), Ownership::default())].into();
        wanted_fences(&ownership, &BTreeSet::new(), &network).remove(&name).unwrap()
    }

    #[test]
    fn fence_covers_interfaces_in_same_subnet() {
        assert_eq!(fence("eth0").others, [InterfaceName("eth1".to_owned())]);
        assert_eq!(fence("eth2").others, []);
    }

    #[test]
    fn node_addresses_are_not_vips() {
        let WantedFence { addresses, ipv4, ipv6, .. } = fence("eth0");
        assert_eq!(*addresses, BTreeSet::from(["192.0.2.7".parse().unwrap()]));
        assert_eq!((ipv4, ipv6), ("192.0.2.11".parse().ok(), "fe80::11".parse().ok()));
    }
}
