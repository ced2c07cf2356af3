//! Addresses of this host at which its control plane may listen.

use crate::model::host_network::HostNetwork;
use crate::model::interface::{AddressOwner, InterfaceName};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

/// Most addresses that are tried; a server that is down is searched five times a second.
const MAX_ADDRESSES: usize = 8;

/// Returns the addresses in the order in which they are tried: loopback, the one in `kubernetes_addr`
/// (`configured`), and those of the control plane's `interface` and of the default route.
///
/// A server on another host must never answer for this one. So a VIP is left out, because a load
/// balancer may listen there, and so is a configured address that this host does not have.
#[must_use]
pub fn local_addresses(
    network: &HostNetwork,
    interface: Option<&InterfaceName>,
    configured: Option<IpAddr>,
    vips: &BTreeSet<IpAddr>,
) -> Vec<IpAddr> {
    let mut found = Vec::new();
    for address in network.other_addresses() {
        if address.owner == AddressOwner::ThisProgram
            || address.ip == Ipv4Addr::LOCALHOST
            || vips.contains(&address.ip)
            || found.contains(&address.ip)
        {
            continue;
        }
        let is_on_uplink =
            [interface, network.default_interface()].contains(&Some(&address.interface));
        if configured == Some(address.ip) {
            found.insert(0, address.ip);
        } else if is_on_uplink && address.has_subnet() {
            // An address without a subnet may be the VIP of another program, or that of a Service.
            found.push(address.ip);
        }
    }
    found.insert(0, Ipv4Addr::LOCALHOST.into());
    found.truncate(MAX_ADDRESSES);
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::host_network::NetworkEvent;
    use crate::model::interface::HostAddress;

    fn addresses_with(configured: Option<&str>) -> Vec<String> {
        let name = |name: &str| InterfaceName(name.to_owned());
        let mut network = HostNetwork::default();
        network.apply(NetworkEvent::DefaultInterfaceChanged(Some(name("eth1"))));
        for (interface, ip, prefix_len, owner) in [
            ("lo", "127.0.0.1", 8, AddressOwner::OtherProgram),
            ("eth0", "192.0.2.11", 24, AddressOwner::OtherProgram),
            ("eth0", "192.0.2.12", 32, AddressOwner::OtherProgram),
            ("eth0", "192.0.2.40", 24, AddressOwner::OtherProgram),
            ("eth0", "192.0.2.100", 24, AddressOwner::ThisProgram),
            ("eth0", "fe80::11", 64, AddressOwner::OtherProgram),
            ("eth1", "2001:db8::11", 64, AddressOwner::OtherProgram),
            ("cni0", "10.244.0.1", 24, AddressOwner::OtherProgram),
        ] {
            network.apply(NetworkEvent::AddressUpdated(HostAddress {
                interface: name(interface),
                ip: ip.parse().unwrap(),
                prefix_len,
                owner,
                is_temporary: false,
                is_permanent: false,
            }));
        }
        let vips = ["192.0.2.40".parse().unwrap()].into();
        let configured = configured.map(|ip| ip.parse().unwrap());
        let found = local_addresses(&network, Some(&name("eth0")), configured, &vips);
        found.iter().map(IpAddr::to_string).collect()
    }

    #[test]
    fn loopback_comes_before_the_addresses_of_the_node() {
        assert_eq!(addresses_with(None), ["127.0.0.1", "192.0.2.11", "2001:db8::11"]);
    }

    #[test]
    fn configured_address_may_be_any_of_this_host() {
        for ip in ["192.0.2.12", "10.244.0.1"] {
            assert_eq!(addresses_with(Some(ip)), ["127.0.0.1", ip, "192.0.2.11", "2001:db8::11"]);
        }
    }

    #[test]
    fn configured_vip_or_other_host_is_not_tried() {
        for ip in ["192.0.2.40", "192.0.2.100", "192.0.2.13", "127.0.0.1"] {
            assert_eq!(addresses_with(Some(ip)), addresses_with(None), "{ip}");
        }
    }
}
