//! The link of this node to its cluster. A node may announce addresses on another link, where it
//! is still heard when it can no longer reach the pods of other nodes, the API or etcd.

use crate::health::access::CheckResult;
use crate::model::config::Config;
use crate::model::host_network::HostNetwork;
use crate::model::interface::{HostAddress, InterfaceName};
use crate::model::state::State;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Returns whether any interface that connects this node to its cluster has carrier. What Services
/// say has no part in it, or a tenant could make a node fail by naming an unused interface.
#[must_use]
pub fn check(state: &State, config: &Config) -> CheckResult {
    let node_addresses = match state.cluster.node(&config.node) {
        Some(node) => node.addresses.clone(),
        // A process for the control plane alone watches no Nodes.
        None => state.cluster.addresses.of_api_servers().collect(),
    };
    let links = cluster_links(&state.network, &node_addresses, !config.arp);
    let has_carrier =
        |name: &&InterfaceName| state.network.interface(name).is_some_and(|link| link.carrier);
    match links.first() {
        Some(first) if !links.iter().any(has_carrier) => {
            CheckResult::Failed(format!("{first} has no carrier"))
        }
        _ => CheckResult::Passed,
    }
}

/// Returns the interfaces of which one is enough. `is_routed` says that the node announces by
/// routes, and so has routers that can reach it on any uplink.
fn cluster_links<'a>(
    network: &'a HostNetwork,
    node_addresses: &[IpAddr],
    is_routed: bool,
) -> BTreeSet<&'a InterfaceName> {
    // A network manager removes the addresses of an interface that has lost its carrier.
    let addresses = || network.other_addresses().iter().chain(network.missing_addresses());
    let find_own =
        |ip: &IpAddr| addresses().find(|address| address.ip == *ip && !address.may_be_vip());
    // Only the first counts: a cloud controller lists the addresses of all cards.
    let Some(own) = node_addresses.iter().find_map(find_own) else { return BTreeSet::new() };
    let mut links = BTreeSet::new();
    if own.has_subnet() {
        let in_same_subnet = addresses().filter(|address| subnet(address) == subnet(own));
        links.extend(in_same_subnet.map(|address| &address.interface));
    }
    // Loopback and tunnels have carrier whatever happens to the cables.
    links.retain(|name| network.interface(name).is_some_and(|link| link.mac.is_some()));
    let is_one_of_the_uplinks =
        is_routed && links.iter().any(|name| !network.gateways(name).is_empty());
    if links.is_empty() || is_one_of_the_uplinks {
        links.extend(network.uplink());
    }
    links
}

fn subnet(address: &HostAddress) -> Option<IpNet> {
    Some(IpNet::new(address.ip, address.prefix_len).ok()?.trunc())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::host_network::NetworkEvent;
    use crate::model::interface::{AddressOwner, Interface};
    use types::address::MacAddress;

    fn name(text: &str) -> InterfaceName {
        InterfaceName(text.to_owned())
    }

    fn address(interface: &str, prefix: &str) -> HostAddress {
        let prefix: IpNet = prefix.parse().unwrap();
        HostAddress {
            interface: name(interface),
            ip: prefix.addr(),
            prefix_len: prefix.prefix_len(),
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        }
    }

    /// Returns a host with these addresses, whose default route works on eth1.
    fn host(addresses: &[(&str, &str)]) -> HostNetwork {
        let mut network = HostNetwork::default();
        for (index, (interface, prefix)) in (1..).zip(addresses) {
            let mac = interface.starts_with("eth").then_some(MacAddress::new([2, 0, 0, 0, 0, 1]));
            let link = Interface { name: name(interface), index, mac, carrier: true };
            network.apply(NetworkEvent::InterfaceUpdated(link));
            network.apply(NetworkEvent::AddressUpdated(address(interface, prefix)));
        }
        network.apply(NetworkEvent::UplinkChanged(name("eth1")));
        network
    }

    fn links(network: &HostNetwork, is_routed: bool) -> Vec<&str> {
        let links = cluster_links(network, &["192.0.2.11".parse().unwrap()], is_routed);
        links.into_iter().map(|name| name.0.as_str()).collect()
    }

    #[test]
    fn interface_with_the_address_of_the_node_counts_alone() {
        let network = host(&[("eth0", "192.0.2.11/24"), ("eth1", "198.51.100.11/24")]);
        assert_eq!(links(&network, false), ["eth0"]);
        assert_eq!(links(&network, true), ["eth0"], "the default route leads elsewhere");
    }

    #[test]
    fn interface_still_counts_when_its_address_is_removed() {
        let mut network = host(&[("eth0", "192.0.2.11/24"), ("eth1", "198.51.100.11/24")]);
        network.apply(NetworkEvent::AddressRemoved(address("eth0", "192.0.2.11/24")));
        assert_eq!(links(&network, false), ["eth0"]);
    }

    #[test]
    fn second_card_in_the_same_subnet_is_enough() {
        let network = host(&[("eth0", "192.0.2.11/24"), ("eth2", "192.0.2.21/24")]);
        assert_eq!(links(&network, false), ["eth0", "eth2"]);
    }

    #[test]
    fn address_on_loopback_or_a_tunnel_needs_any_uplink() {
        for on_no_cable in [("lo", "192.0.2.11/32"), ("wg0", "192.0.2.11/24")] {
            assert_eq!(links(&host(&[on_no_cable, ("eth1", "198.51.100.1/31")]), false), ["eth1"]);
        }
    }

    #[test]
    fn idle_bridge_around_the_address_does_not_count() {
        let network = host(&[("eth0", "192.0.2.11/24"), ("eth2", "192.0.0.1/16")]);
        assert_eq!(links(&network, false), ["eth0"]);
    }

    #[test]
    fn host_without_a_known_address_has_no_link_to_lose() {
        assert_eq!(links(&host(&[("eth1", "198.51.100.11/24")]), false), [""; 0]);
    }

    #[test]
    fn second_routed_uplink_is_enough() {
        let mut network = host(&[("eth0", "192.0.2.11/31"), ("eth1", "198.51.100.1/31")]);
        let gateway = BTreeSet::from(["192.0.2.10".parse().unwrap()]);
        network.apply(NetworkEvent::GatewaysChanged([(name("eth0"), gateway)].into()));
        assert_eq!(links(&network, true), ["eth0", "eth1"]);
    }
}
