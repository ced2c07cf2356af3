//! IPv4 VIPs move behind the addresses of the host, and nothing that uses them notices.

use super::Fixture;
use crate::kernel::arp_replies::nft;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use tests::netns::{Namespace, Segment, WAIT_TIMEOUT, eventually};

const VIPS: [&str; 2] = ["192.0.2.7", "192.0.2.8"];

fn until_order_is(node: &Namespace, expected: &[&str]) {
    eventually(&format!("the order {expected:?}"), || {
        let shown = node.addresses("eth0");
        let ipv4 = shown.iter().filter(|address| address["family"] == "inet");
        ipv4.map(|address| &address["local"]).eq(expected).then_some(())
    });
}

fn start_with_vips() -> Fixture {
    let mut fixture = Fixture::start(Segment::make());
    fixture.own(&VIPS);
    fixture.until_installed(&VIPS);
    fixture
}

/// Returns both ends of a connection from `client` to `target`, which is an address of `server`.
fn connect(client: &Namespace, server: &Namespace, target: &'static str) -> [TcpStream; 2] {
    let listener = server.start(move || async move { TcpListener::bind(target) }).finish().unwrap();
    let near = client.start(move || async move { TcpStream::connect(target) }).finish().unwrap();
    let ends = [near, listener.accept().unwrap().0];
    assert_open(&ends);
    ends
}

fn assert_open([near, far]: &[TcpStream; 2]) {
    for (mut from, mut to) in [(far, near), (near, far)] {
        to.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        from.write_all(b".").unwrap();
        to.read_exact(&mut [0]).unwrap();
    }
}

#[test]
fn vips_move_behind_each_primary_address_and_stay_installed() {
    let fixture = start_with_vips();
    let node = &fixture.segment.node;
    node.sysctl("net/ipv4/conf/eth0/promote_secondaries", "1");
    node.ip("route add 198.51.100.0/24 dev eth0 src 192.0.2.7");
    node.ip("address add 192.0.2.1/24 dev eth0");
    node.ip("address add 192.0.2.2/24 dev eth0");
    until_order_is(node, &["192.0.2.1", VIPS[0], VIPS[1], "192.0.2.2"]);
    node.ip("address delete 192.0.2.1/24 dev eth0");
    until_order_is(node, &["192.0.2.2", VIPS[0], VIPS[1]]);
    node.ip("address add 10.0.0.1/8 dev eth0");
    until_order_is(node, &["192.0.2.2", "10.0.0.1", VIPS[0], VIPS[1]]);
    assert!(node.ip("route show 198.51.100.0/24").contains("src 192.0.2.7"));
    // A VIP that was reported as missing would be announced again.
    assert!(!fixture.installed_rx.has_changed().unwrap());
}

#[test]
fn vips_of_the_previous_process_move_and_those_of_another_instance_stay() {
    let segment = start_with_vips().crash();
    segment.node.ip("address add 192.0.2.9/32 dev eth0 preferred_lft 0 valid_lft 600");
    segment.node.ip("address add 192.0.2.1/32 dev eth0");
    until_order_is(&segment.node, &[VIPS[0], VIPS[1], "192.0.2.9", "192.0.2.1"]);
    let fixture = Fixture::start(segment);
    fixture.own(&VIPS);
    until_order_is(&fixture.segment.node, &["192.0.2.9", "192.0.2.1", VIPS[0], VIPS[1]]);
}

#[test]
fn connections_outlast_the_move_also_if_masqueraded_to_the_vip() {
    let fixture = start_with_vips();
    let Segment { node, peer } = &fixture.segment;
    peer.ip("address add 192.0.2.200/24 dev eth0");
    node.ip("route add 192.0.2.0/24 dev eth0 metric 9");
    let pod = Namespace::make("pod");
    node.ip(&format!("link add pod type veth peer name eth0 netns {}", pod.name));
    node.ip_batch("address add 10.244.0.1/24 dev pod\nlink set pod up\n");
    pod.ip_batch("address add 10.244.0.2/24 dev eth0\nlink set eth0 up\n");
    pod.ip("route add default via 10.244.0.1");
    node.sysctl("net/ipv4/ip_forward", "1");
    nft(node, "add table ip plugin");
    nft(node, "add chain ip plugin out { type nat hook postrouting priority 100 ; }");
    nft(node, "add rule ip plugin out ip saddr 10.244.0.2 masquerade fully-random");
    let incoming = connect(peer, node, "192.0.2.7:80");
    let masqueraded = connect(&pod, peer, "192.0.2.200:80");
    assert_eq!(masqueraded[1].peer_addr().unwrap().ip().to_string(), VIPS[0]);

    node.ip("address add 192.0.2.1/24 dev eth0");
    until_order_is(node, &["192.0.2.1", VIPS[0], VIPS[1]]);
    // The kernel deletes entries a moment after their address. Once it has done so for a later
    // removal, it has also looked at those of the VIP.
    let later = connect(&pod, peer, "192.0.2.200:81");
    assert_eq!(later[1].peer_addr().unwrap().ip().to_string(), "192.0.2.1");
    node.ip("address delete 192.0.2.1/24 dev eth0");
    eventually("the entry of the later connection is gone", || {
        let listed = node.command("conntrack").arg("-L").output().unwrap().stdout;
        (!String::from_utf8(listed).unwrap().contains("dport=81 ")).then_some(())
    });
    assert_open(&incoming);
    assert_open(&masqueraded);
}
