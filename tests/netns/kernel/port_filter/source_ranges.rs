//! Source ranges, as the clients inside and outside them meet them.

use super::{
    ARRIVAL, Filter, OPEN, SHUT, SILENCE, VIPS, inside, ping_passes, segment, tcp_passes,
    udp_passes,
};
use crate::kernel::arp_replies::nft;
use announcer_core::model::traffic_rules::RestrictedPorts;
use announcer_core::port_filter::FilterRules;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, TcpStream};
use tests::netns::Segment;
use tests::scratch::ScratchFolder;
use types::address::Vip;
use types::kubernetes::{Protocol, ServicePort};
use types::limits::{MAX_ENFORCED_SOURCE_RANGES, MAX_PORTS};

/// Ranges with the peer, and without it.
const INSIDE: [&str; 2] = ["192.0.2.2/32", "fd00::/64"];
const OUTSIDE: [&str; 2] = ["192.0.2.3/32", "fd00:1::/64"];

/// One Service for each number, with that port for TCP and UDP and those ranges, on both addresses.
fn services(all: &[(u16, &[&str])]) -> FilterRules {
    let mut rules =
        FilterRules { uplinks: ["eth0".parse().unwrap()].into(), ..FilterRules::default() };
    for ip in VIPS {
        for (port, ranges) in all {
            let ports = [Protocol::Tcp, Protocol::Udp]
                .map(|protocol| ServicePort { protocol, port: *port });
            let ranges = ranges.iter().filter(|text| text.contains(':') == ip.is_ipv6());
            let clients = ranges.map(|text| text.parse().unwrap()).collect();
            let restricted = RestrictedPorts { ports: ports.into(), clients };
            rules.restricted_ports.entry(Vip::new(ip).unwrap()).or_default().push(restricted);
        }
    }
    rules
}

#[track_caller]
fn assert_admitted(segment: &Segment, port: u16, expected: bool) {
    let wait = if expected { ARRIVAL } else { SILENCE };
    for vip in VIPS {
        assert_eq!(tcp_passes(segment, vip, port, wait), expected, "TCP to {vip} {port}");
        assert_eq!(udp_passes(segment, vip, port, 4_000, wait), expected, "UDP to {vip} {port}");
    }
}

#[test]
fn each_service_of_an_address_admits_its_own_clients_and_follows_edits() {
    let segment = segment();
    let mut filter = Filter::with(&segment.node, services(&[(OPEN, &INSIDE), (SHUT, &OUTSIDE)]));
    assert_admitted(&segment, OPEN, true);
    assert_admitted(&segment, SHUT, false);
    assert_admitted(&segment, 82, true);
    assert!(ping_passes(&segment, VIPS[0]));
    let dropped = filter.maintain().dropped;
    assert_eq!(Vec::from_iter(dropped.iter().map(|it| it.address)), VIPS);
    assert!(dropped.iter().all(|it| it.outside_source_ranges >= 2 && it.to_closed_ports == 0));

    filter.set(services(&[(OPEN, &OUTSIDE)]));
    assert_admitted(&segment, OPEN, false);
    assert_admitted(&segment, SHUT, true);
    let listed = nft(&segment.node, "list table inet kube-vip.ports.a-svc/all");
    assert_eq!(listed.matches("chain clients_").count(), 2, "{listed}");
}

#[test]
fn family_without_ranges_gets_a_reset_at_once() {
    let segment = segment();
    let _listener = inside(&segment.node, || TcpListener::bind(("::", OPEN))).unwrap();
    let connect = |ip| {
        let to = SocketAddr::new(ip, OPEN);
        inside(&segment.peer, move || TcpStream::connect_timeout(&to, ARRIVAL)).map(drop)
    };
    let mut filter = Filter::with(&segment.node, services(&[(OPEN, &INSIDE)]));
    for (open, closed) in [(0, 1), (1, 0)] {
        filter.set(services(&[(OPEN, &[INSIDE[open]])]));
        connect(VIPS[open]).unwrap();
        assert_eq!(connect(VIPS[closed]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        assert!(!udp_passes(&segment, VIPS[closed], OPEN, 10, SILENCE));
    }
    // People save their firewall, and load it at boot, before a VPN has its interface.
    let mut rules = services(&[(OPEN, &[INSIDE[1]])]);
    rules.uplinks.insert("wg0".parse().unwrap());
    filter.set(rules);
    let folder = ScratchFolder::new().unwrap();
    let saved = folder.join("ruleset");
    std::fs::write(&saved, nft(&segment.node, "list ruleset")).unwrap();
    nft(&segment.node, "flush ruleset");
    nft(&segment.node, &format!("--file {}", saved.display()));
    assert_eq!(connect(VIPS[0]).unwrap_err().kind(), ErrorKind::ConnectionRefused);
}

#[test]
fn only_packets_from_uplinks_are_judged() {
    let segment = segment();
    let rules = services(&[(OPEN, &OUTSIDE)]);
    let mut filter = Filter::with(
        &segment.node,
        FilterRules { uplinks: ["eth9".parse().unwrap()].into(), ..rules.clone() },
    );
    assert_admitted(&segment, OPEN, true);
    filter.set(rules);
    assert_admitted(&segment, OPEN, false);
}

#[test]
fn ranges_hold_while_the_process_restarts() {
    let segment = segment();
    Filter::with(&segment.node, services(&[(OPEN, &OUTSIDE)])).shut_down(false);
    // The next process ends before it has read the Services.
    Filter::start(&segment.node, "svc", super::TIMEOUT).shut_down(false);
    assert_admitted(&segment, OPEN, false);
}

#[test]
fn service_at_the_limits_admits_its_last_range() {
    let segment = segment();
    let others = (1..MAX_ENFORCED_SOURCE_RANGES).map(|number| format!("2001:db8:{number:x}::/64"));
    let clients = others.chain([INSIDE[1].to_owned()]).map(|text| text.parse().unwrap()).collect();
    let ports = (1..).take(MAX_PORTS).map(ServicePort::tcp).collect();
    let mut rules = services(&[]);
    rules
        .restricted_ports
        .insert(Vip::new(VIPS[1]).unwrap(), vec![RestrictedPorts { ports, clients }]);
    let mut filter = Filter::with(&segment.node, rules.clone());
    assert!(tcp_passes(&segment, VIPS[1], 2_048, ARRIVAL));

    let restricted = &mut rules.restricted_ports.values_mut().next().unwrap()[0];
    restricted.clients = restricted.clients[..MAX_ENFORCED_SOURCE_RANGES - 1].into();
    filter.set(rules);
    assert!(!tcp_passes(&segment, VIPS[1], 2_048, SILENCE));
    assert_eq!(filter.maintain().error, None);
}

/// The name of the chain has the address and the first port, and each entry of the map has that name.
#[test]
fn all_ports_of_a_long_address_have_their_ranges() {
    let segment = segment();
    let udp = |port| ServicePort { protocol: Protocol::Udp, port };
    let ports = (10_000..).take(MAX_PORTS).map(udp).collect();
    let clients = [INSIDE[1].parse().unwrap()].into();
    let long = "2001:1db8:b6bf:e500:1234:5678:9abc:def0".parse().unwrap();
    let mut rules = services(&[]);
    rules.restricted_ports.insert(long, vec![RestrictedPorts { ports, clients }]);
    let mut filter = Filter::with(&segment.node, rules);
    assert_eq!(filter.maintain().error, None);
    let listed = nft(&segment.node, "list map inet kube-vip.ports.a-svc/all clients6");
    assert_eq!(listed.matches("goto").count(), MAX_PORTS);
}
