use super::*;
use crate::model::affected::Affected;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::AddressOwner;
use AddressLocation::{InDeprecatedPrefix, OnLink, OnOtherLink, Outside, Unknown};
use std::sync::Arc;

const VIP: &str = "2001:db8:a::100";
const PREFIX: &str = "2001:db8:a::/64";

fn name(text: &str) -> InterfaceName {
    InterfaceName(text.to_owned())
}

/// An address of eth0 with a lifetime, as SLAAC and DHCP add it.
fn dynamic(text: &str) -> HostAddress {
    let address: IpNet = text.parse().unwrap();
    HostAddress {
        interface: name("eth0"),
        ip: address.addr(),
        prefix_len: address.prefix_len(),
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    }
}

fn deprecated(text: &str) -> HostAddress {
    HostAddress { is_temporary: true, ..dynamic(text) }
}

fn routes(prefixes: &[&str]) -> NetworkEvent {
    let routes = prefixes.iter().map(|prefix| (name("eth0"), prefix.parse().unwrap()));
    NetworkEvent::OnLinkRoutesChanged(routes.collect())
}

fn host(addresses: &[HostAddress], on_link_routes: &[&str]) -> HostNetwork {
    let mut network = HostNetwork::default();
    for address in addresses {
        network.apply(NetworkEvent::AddressUpdated(address.clone()));
    }
    network.apply(routes(on_link_routes));
    network
}

fn location<'a>(network: &'a HostNetwork, ip: &str) -> AddressLocation<'a> {
    locate(network, &name("eth0"), ip.parse().unwrap())
}

#[test]
fn prefix_is_deprecated_when_all_its_addresses_are() {
    let expected = InDeprecatedPrefix(PREFIX.parse().unwrap());
    let addresses = [deprecated("2001:db8:a::5/64"), dynamic("2001:db8:b::5/64")];
    assert_eq!(location(&host(&addresses, &[]), VIP), expected);
    // The route stays until the valid lifetime ends, and a DHCPv6 lease until its renewal.
    let with_lease = [deprecated("2001:db8:a::5/64"), dynamic("2001:db8:a::1000/128")];
    assert_eq!(location(&host(&with_lease, &[PREFIX]), VIP), expected);
}

#[test]
fn old_privacy_addresses_do_not_deprecate_a_prefix() {
    let addresses = [
        deprecated("2001:db8:a::4/64"),
        dynamic("2001:db8:a::5/64"),
        deprecated("2001:db8:a::6/64"),
    ];
    assert_eq!(location(&host(&addresses, &[]), VIP), OnLink);
}

#[test]
fn permanent_address_without_preferred_lifetime_does_not_deprecate_a_prefix() {
    let address = HostAddress { is_permanent: true, ..deprecated("2001:db8:a::5/64") };
    assert_eq!(location(&host(&[address], &[]), VIP), OnLink);
}

#[test]
fn route_gives_the_prefix_of_a_host_address() {
    for (own, prefix, inside, outside) in [
        ("2001:db8:a::1000/128", PREFIX, VIP, "2001:db8:b::100"),
        ("192.0.2.5/32", "192.0.2.0/24", "192.0.2.100", "198.51.100.100"),
    ] {
        let network = host(&[dynamic(own)], &[prefix]);
        assert_eq!((location(&network, inside), location(&network, outside)), (OnLink, Outside));
    }
}

#[test]
fn host_address_without_a_prefix_leaves_its_family_unknown() {
    let network = host(&[dynamic("2001:db8:a::1000/128")], &["fd00::/64"]);
    assert_eq!((location(&network, VIP), location(&network, "192.0.2.100")), (Unknown, Outside));
    let vip_of_other_instance = deprecated("2001:db8:a::1000/128");
    assert_eq!(location(&host(&[vip_of_other_instance], &[]), VIP), Outside);
}

#[test]
fn prefix_of_another_interface_is_named() {
    let on_eth1 = HostAddress { interface: name("eth1"), ..dynamic("2001:db8:a::5/64") };
    assert_eq!(location(&host(&[on_eth1], &[]), VIP), OnOtherLink(&name("eth1")));
}

#[test]
fn longest_prefix_decides() {
    let network = host(&[deprecated("2001:db8:a::5/64")], &["2001:db8::/32"]);
    assert_eq!(location(&network, VIP), InDeprecatedPrefix(PREFIX.parse().unwrap()));
    assert_eq!(location(&network, "2001:db8:b::100"), OnLink);
}

#[test]
fn removed_address_counts_until_it_is_replaced() {
    let mut network = host(&[dynamic("2001:db8:a::5/64")], &[]);
    network.apply(NetworkEvent::AddressRemoved(dynamic("2001:db8:a::5/64")));
    assert_eq!(location(&network, VIP), OnLink);
    network.apply(NetworkEvent::AddressUpdated(dynamic("2001:db8:b::5/64")));
    assert_eq!(location(&network, VIP), Outside);
}

#[test]
fn removed_interface_has_no_prefixes() {
    let mut network = host(&[dynamic("192.0.2.5/24")], &[PREFIX]);
    network.apply(NetworkEvent::InterfaceRemoved(name("eth0")));
    assert_eq!(network.link_prefixes(&name("eth0")), LinkPrefixes::new());
}

#[test]
fn new_route_affects_every_service() {
    let mut network = Arc::new(host(&[dynamic("2001:db8:a::1000/128")], &[]));
    assert_eq!(HostNetwork::update(&mut network, routes(&[PREFIX])), Affected::Everything);
    assert_eq!(HostNetwork::update(&mut network, routes(&[PREFIX])), Affected::Nothing);
}
