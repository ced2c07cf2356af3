use super::*;
use announcer_core::model::links::{BondMonitor, InterfaceKind};
use announcer_core::wire::netlink::RawMessages;
use std::time::Duration;

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut octets = (value.len() as u16 + 4).to_ne_bytes().to_vec();
    octets.extend(kind.to_ne_bytes());
    octets.extend(value);
    octets.resize(octets.len().next_multiple_of(4), 0);
    octets
}

fn message(kind: u16, header: &[u8], attributes: &[Vec<u8>]) -> Vec<u8> {
    let payload = [header, &attributes.concat()].concat();
    let mut octets = (payload.len() as u32 + 16).to_ne_bytes().to_vec();
    octets.extend(kind.to_ne_bytes());
    octets.extend([0; 10]);
    octets.extend(payload);
    octets
}

fn interface_header(family: i32, hardware: u16, index: u32, flags: i32) -> Vec<u8> {
    let mut header = vec![family as u8, 0];
    header.extend(hardware.to_ne_bytes());
    header.extend(index.to_ne_bytes());
    header.extend(flags.to_ne_bytes());
    header.extend([0; 4]);
    header
}

fn new_interface() -> Vec<u8> {
    let flags = libc::IFF_UP | libc::IFF_LOWER_UP;
    let header = interface_header(libc::AF_UNSPEC, libc::ARPHRD_ETHER, 7, flags);
    let name = attribute(libc::IFLA_IFNAME, b"eth0\0");
    let mac = attribute(libc::IFLA_ADDRESS, &[2, 0, 0, 0, 0, 9]);
    message(libc::RTM_NEWLINK, &header, &[attribute(999, b"unknown"), name, mac])
}

fn new_address() -> Vec<u8> {
    let header = [libc::AF_INET as u8, 32, 0, 0, 7, 0, 0, 0];
    let local = attribute(libc::IFA_LOCAL, &[192, 0, 2, 7]);
    let other_end = attribute(libc::IFA_ADDRESS, &[192, 0, 2, 99]);
    message(libc::RTM_NEWADDR, &header, &[other_end, local, attribute(IFA_PROTO, &[248])])
}

fn default_route(kind: u16, table: u8, attributes: &[Vec<u8>]) -> Vec<u8> {
    let header = [libc::AF_INET as u8, 0, 0, 0, table, 3, 0, libc::RTN_UNICAST, 0, 0, 0, 0];
    message(kind, &header, attributes)
}

fn decode_only(octets: &[u8]) -> Option<NetlinkEvent> {
    let messages: Vec<_> = RawMessages::new(octets).flatten().collect();
    let [message] = &messages[..] else { panic!("{} messages", messages.len()) };
    decode_message(message)
}

/// An interface that is neither a bridge nor a port.
fn plain_interface(link: Interface) -> NetlinkEvent {
    NetlinkEvent::InterfaceUpdated(KernelInterface {
        interface: link,
        kind: InterfaceKind::Card,
        is_up: true,
        master: None,
        port: PortState::default(),
    })
}

#[test]
fn link_kind_and_master_are_decoded() {
    let kinds = [
        (&b"bridge\0"[..], InterfaceKind::Bridge),
        (b"veth\0", InterfaceKind::Virtual),
        (b"tun\0", InterfaceKind::Virtual),
        (b"vlan\0", InterfaceKind::ChildOf(3)),
        (b"macvlan\0", InterfaceKind::MacvlanOf(3)),
        (b"vxlan\0", InterfaceKind::Other),
    ];
    for (name, kind) in kinds {
        let header = interface_header(libc::AF_UNSPEC, libc::ARPHRD_ETHER, 7, libc::IFF_UP);
        let info =
            [attribute(libc::IFLA_INFO_DATA, &[1; 8]), attribute(libc::IFLA_INFO_KIND, name)];
        let attributes = [
            attribute(libc::IFLA_IFNAME, b"port\0"),
            attribute(libc::IFLA_LINK, &3_u32.to_ne_bytes()),
            attribute(libc::IFLA_MASTER, &5_u32.to_ne_bytes()),
            attribute(libc::IFLA_LINKINFO, &info.concat()),
        ];
        let Some(NetlinkEvent::InterfaceUpdated(read)) =
            decode_only(&message(libc::RTM_NEWLINK, &header, &attributes))
        else {
            panic!("no link");
        };
        assert_eq!((read.kind, read.master), (kind, Some(5)));
    }
}

#[test]
fn link_name_mac_and_carrier_are_decoded() {
    let expected = Interface {
        name: InterfaceName("eth0".to_owned()),
        index: 7,
        mac: Some(MacAddress::new([2, 0, 0, 0, 0, 9])),
        carrier: true,
    };
    assert_eq!(decode_only(&new_interface()), Some(plain_interface(expected)));
}

#[test]
fn carrier_needs_lower_up_and_loopback_has_no_mac() {
    let header = interface_header(libc::AF_UNSPEC, libc::ARPHRD_LOOPBACK, 1, libc::IFF_UP);
    let attributes =
        [attribute(libc::IFLA_IFNAME, b"lo\0"), attribute(libc::IFLA_ADDRESS, &[0; 6])];
    let expected =
        Interface { name: InterfaceName("lo".to_owned()), index: 1, mac: None, carrier: false };
    assert_eq!(
        decode_only(&message(libc::RTM_NEWLINK, &header, &attributes)),
        Some(plain_interface(expected))
    );
}

#[test]
fn port_leaving_bridge_is_not_a_removed_interface() {
    let leaves = message(
        libc::RTM_DELLINK,
        &interface_header(libc::AF_BRIDGE, libc::ARPHRD_ETHER, 7, 0),
        &[],
    );
    assert_eq!(decode_only(&leaves), Some(NetlinkEvent::Other));
    let goes = message(
        libc::RTM_DELLINK,
        &interface_header(libc::AF_UNSPEC, libc::ARPHRD_ETHER, 7, 0),
        &[],
    );
    assert_eq!(decode_only(&goes), Some(NetlinkEvent::InterfaceRemoved(7)));
}

#[test]
fn address_is_decoded_with_mark_and_local_end() {
    let ip = "192.0.2.7".parse().unwrap();
    let expected = KernelAddress {
        metric: None,
        index: 7,
        ip,
        length: 32,
        protocol: Some(248),
        temporary: false,
        permanent: false,
        scope: 0,
        secondary: false,
        copy: false,
    };
    assert_eq!(decode_only(&new_address()), Some(NetlinkEvent::AddressUpdated(expected)));
}

#[test]
fn privacy_and_deprecated_addresses_are_temporary() {
    let is_temporary = |family: i32, flags: u8, ip: &[u8]| {
        let header = [family as u8, 64, flags, 0, 7, 0, 0, 0];
        match decode_only(&message(libc::RTM_NEWADDR, &header, &[attribute(libc::IFA_ADDRESS, ip)]))
        {
            Some(NetlinkEvent::AddressUpdated(address)) => address.temporary,
            other => panic!("{other:?}"),
        }
    };
    let ipv6 = |flags| is_temporary(libc::AF_INET6, flags, &[0x20; 16]);
    assert_eq!([0x01, 0x20, 0x80].map(ipv6), [true, true, false]);
    assert!(!is_temporary(libc::AF_INET, 0x01, &[192, 0, 2, 7]), "it is the second of its subnet");
}

#[test]
fn only_default_routes_of_main_table_are_decoded() {
    let index = attribute(libc::RTA_OIF, &7_u32.to_ne_bytes());
    let metric = attribute(libc::RTA_PRIORITY, &100_u32.to_ne_bytes());
    let main = default_route(libc::RTM_NEWROUTE, libc::RT_TABLE_MAIN, &[index.clone(), metric]);
    let next_hops = vec![NextHop { index: 7, is_dead: false, gateway: None }];
    let expected = DefaultRoute { family: Family::V4, metric: 100, next_hops };
    assert_eq!(decode_only(&main), Some(NetlinkEvent::DefaultRouteAdded(expected)));
    assert_eq!(
        decode_only(&default_route(libc::RTM_NEWROUTE, 100, &[index])),
        Some(NetlinkEvent::Other)
    );
    assert_eq!(
        decode_only(&default_route(libc::RTM_DELROUTE, libc::RT_TABLE_MAIN, &[])),
        Some(NetlinkEvent::DefaultRouteRemoved)
    );
}

/// Decodes a route of the main table to `prefix` on the interface 7.
fn decode_route_to(prefix: &str, protocol: u8, further: Option<Vec<u8>>) -> NetlinkEvent {
    let prefix: IpNet = prefix.parse().unwrap();
    let (family, octets) = match prefix.addr() {
        IpAddr::V4(ip) => (libc::AF_INET as u8, ip.octets().to_vec()),
        IpAddr::V6(ip) => (libc::AF_INET6 as u8, ip.octets().to_vec()),
    };
    let mut header = vec![family, prefix.prefix_len(), 0, 0];
    header.extend([libc::RT_TABLE_MAIN, protocol, 0, libc::RTN_UNICAST, 0, 0, 0, 0]);
    let mut attributes =
        vec![attribute(libc::RTA_DST, &octets), attribute(libc::RTA_OIF, &7_u32.to_ne_bytes())];
    attributes.extend(further);
    decode_only(&message(libc::RTM_NEWROUTE, &header, &attributes)).unwrap()
}

#[test]
fn route_without_gateway_is_on_link_until_it_expires() {
    let route = |prefix: &str| OnLinkRoute { index: 7, prefix: prefix.parse().unwrap() };
    let expires_in = |ticks: i32| {
        let info = [&[0; EXPIRES_OFFSET][..], &ticks.to_ne_bytes(), &[0; 20]].concat();
        Some(attribute(libc::RTA_CACHEINFO, &info))
    };
    let (v4, v6) = ("192.0.2.0/24", "2001:db8::/64");
    assert_eq!(
        decode_route_to(v4, libc::RTPROT_STATIC, None),
        NetlinkEvent::OnLinkRouteAdded(route(v4))
    );
    assert_eq!(
        decode_route_to(v6, libc::RTPROT_KERNEL, expires_in(100)),
        NetlinkEvent::OnLinkRouteAdded(route(v6))
    );
    assert_eq!(
        decode_route_to(v6, libc::RTPROT_KERNEL, expires_in(-1)),
        NetlinkEvent::OnLinkRouteRemoved(route(v6))
    );
}

#[test]
fn routes_that_name_no_prefix_of_the_link_are_ignored() {
    let gateway = attribute(libc::RTA_GATEWAY, &[198, 51, 100, 1]);
    for (prefix, protocol, further) in [
        ("192.0.2.0/24", libc::RTPROT_STATIC, Some(gateway)),
        ("192.0.2.0/24", libc::RTPROT_STATIC, Some(attribute(RTA_VIA, &[0; 18]))),
        ("192.0.2.0/24", libc::RTPROT_KERNEL, None),
        ("192.0.2.0/24", SUBNET_ROUTE_PROTOCOL, None),
        ("192.0.2.7/32", libc::RTPROT_STATIC, None),
        ("169.254.0.0/16", libc::RTPROT_STATIC, None),
        ("224.0.0.0/4", libc::RTPROT_STATIC, None),
        ("fe80::/64", libc::RTPROT_KERNEL, None),
    ] {
        assert_eq!(decode_route_to(prefix, protocol, further), NetlinkEvent::Other, "{prefix}");
    }
}

#[test]
fn bond_monitor_is_decoded() {
    let options = [
        attribute(3, &100_u32.to_ne_bytes()),
        attribute(5, &200_u32.to_ne_bytes()),
        attribute(7, &300_u32.to_ne_bytes()),
        attribute(30, &[4]),
    ];
    let info = [
        attribute(libc::IFLA_INFO_KIND, b"bond\0"),
        attribute(libc::IFLA_INFO_DATA, &options.concat()),
    ];
    let [miimon, downdelay, arp_interval] = [100, 200, 300].map(Duration::from_millis);
    assert_eq!(
        link_info::decode_kind(&attribute(libc::IFLA_LINKINFO, &info.concat())),
        InterfaceKind::Bond(BondMonitor { miimon, downdelay, arp_interval, arp_missed_max: 4 })
    );
}

#[test]
fn card_of_bond_is_blocked_as_backup_and_after_downdelay() {
    let is_blocked = |state: u8, status: u8| {
        let data = [attribute(1, &[state]), attribute(2, &[status])];
        let info = [
            attribute(libc::IFLA_INFO_SLAVE_KIND, b"bond\0"),
            attribute(libc::IFLA_INFO_SLAVE_DATA, &data.concat()),
        ];
        link_info::decode_port(&attribute(libc::IFLA_LINKINFO, &info.concat())).is_blocked
    };
    assert_eq!([0, 1, 2, 3].map(|status| is_blocked(0, status)), [false, false, true, true]);
    assert!(is_blocked(1, 0));
}

#[test]
fn next_hop_with_wrong_length_is_rejected() {
    for length in [0, 7, 9] {
        assert_eq!(decode_next_hops(&[length, 0, 0, 0, 7, 0, 0, 0]), None);
    }
}

#[test]
fn multipath_route_has_all_next_hops() {
    let hops = [
        vec![8, 0, RTNH_F_DEAD, 0, 7, 0, 0, 0],
        vec![16, 0, 0, 0, 8, 0, 0, 0],
        attribute(libc::RTA_GATEWAY, &[192, 0, 2, 1]),
    ]
    .concat();
    let route = default_route(
        libc::RTM_NEWROUTE,
        libc::RT_TABLE_MAIN,
        &[attribute(libc::RTA_MULTIPATH, &hops)],
    );
    let next_hops = vec![
        NextHop { index: 7, is_dead: true, gateway: None },
        NextHop { index: 8, is_dead: false, gateway: "192.0.2.1".parse().ok() },
    ];
    let expected = DefaultRoute { family: Family::V4, metric: 0, next_hops };
    assert_eq!(decode_only(&route), Some(NetlinkEvent::DefaultRouteAdded(expected)));
}

#[test]
fn datagram_with_several_messages_is_fully_decoded() {
    let datagram = [new_interface(), new_address(), new_interface()].concat();
    let messages = RawMessages::new(&datagram).flatten();
    let facts: Vec<_> = messages.map(|message| decode_message(&message)).collect();
    assert_eq!(facts.len(), 3);
    assert!(facts.iter().all(Option::is_some));
}

#[test]
fn damaged_messages_end_decoding_without_panic() {
    for whole in [
        new_interface(),
        new_address(),
        default_route(libc::RTM_NEWROUTE, libc::RT_TABLE_MAIN, &[]),
    ] {
        for length in 0..whole.len() {
            assert_eq!(RawMessages::new(&whole[..length]).flatten().count(), 0, "{length}");
        }
        for place in 0..whole.len() {
            for octet in [0, 1, 3, 4, 0x7f, 0xff] {
                let mut damaged = whole.clone();
                damaged[place] = octet;
                let messages = RawMessages::new(&damaged).flatten();
                let count =
                    messages.map(|message| decode_message(&message)).collect::<Vec<_>>().len();
                assert!(count <= damaged.len() / 16);
            }
        }
    }
}

#[test]
fn subscription_has_one_bit_per_group() {
    assert_eq!(group_mask(&[libc::RTNLGRP_LINK, libc::RTNLGRP_IPV4_IFADDR]), 0b1_0001);
}
