//! Addresses put on a link and taken off it.

use crate::kernel::link_monitor_model::{View, shown};
use announcer::net::addresses::{AddressClient, AddressMark};
use announcer_core::model::interface::{
    self, AddressOwner, InterfaceAddress, InterfaceName, InterfaceVip,
};
use serde_json::Value;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{Duration, Instant};
use tests::netns::{Namespace, Segment};

/// How long what is added here lives.
const LIFE: Duration = Duration::from_secs(60);

/// Adds or removes in `namespace`; how long that took. Ends the test on any error.
fn change(
    namespace: &Namespace,
    adds: Vec<InterfaceAddress>,
    removes: Vec<InterfaceAddress>,
) -> Duration {
    let changing = namespace.start(move || async move {
        let addresses = AddressClient::open(AddressMark::SERVICES).unwrap();
        let began = Instant::now();
        let mut errors = addresses.add_all(&adds, LIFE).await;
        errors.extend(addresses.remove(&removes).await);
        (began.elapsed(), errors)
    });
    let (took, errors) = changing.finish();
    assert!(errors.is_empty(), "{} errors, first {}", errors.len(), errors[0]);
    took
}

fn on_eth0(namespace: &Namespace, ips: impl IntoIterator<Item = IpAddr>) -> Vec<InterfaceAddress> {
    let index = namespace.index("eth0");
    let link = || InterfaceName("eth0".to_owned());
    let host = |ip: &IpAddr| if ip.is_ipv4() { 32 } else { 128 };
    ips.into_iter()
        .map(|ip| InterfaceAddress { interface: link(), index, prefix_len: host(&ip), ip })
        .collect()
}

fn fours(count: u32) -> impl Iterator<Item = IpAddr> {
    (0..count).map(|number| Ipv4Addr::from_bits(0x0a01_0001 + number).into())
}

fn sixes(count: u32) -> impl Iterator<Item = IpAddr> {
    (0..count).map(|number| Ipv6Addr::from_bits((0xfd01 << 112) + 1 + u128::from(number)).into())
}

fn parsed(ips: &[&str]) -> Vec<IpAddr> {
    ips.iter().map(|ip| ip.parse().unwrap()).collect()
}

/// The address `ip` as `ip -j addr` shows it.
fn entry(namespace: &Namespace, ip: &str) -> Value {
    let found = namespace.addresses("eth0").into_iter().find(|address| address["local"] == ip);
    found.unwrap_or_else(|| panic!("ip does not show {ip} on eth0"))
}

#[test]
fn thousand_addresses_per_family_are_added_and_removed() {
    let segment = Segment::make();
    let before = shown(&segment.node, "eth0");
    for (family, ips) in
        [("IPv4", fours(1_000).collect::<Vec<_>>()), ("IPv6", sixes(1_000).collect())]
    {
        let all = on_eth0(&segment.node, ips);
        let added = change(&segment.node, all.clone(), Vec::new());
        let there = shown(&segment.node, "eth0");
        let missing: Vec<_> = all
            .iter()
            .filter(|address| !there.contains(&(address.ip, address.prefix_len)))
            .collect();
        assert!(missing.is_empty(), "{} are missing, first {:?}", missing.len(), missing[0]);
        let removed = change(&segment.node, Vec::new(), all);
        assert_eq!(shown(&segment.node, "eth0"), before, "nothing is left behind");
        println!("1,000 {family} addresses: added in {added:?}, removed in {removed:?}");
    }
}

#[test]
fn vip_is_deprecated_permanent_and_skips_dad() {
    let segment = Segment::make();
    segment.node.sysctl("net/ipv6/conf/eth0/accept_dad", "1");
    change(&segment.node, on_eth0(&segment.node, parsed(&["192.0.2.7", "fd00::7"])), Vec::new());
    for (ip, length) in [("192.0.2.7", 32), ("fd00::7", 128)] {
        let shown = entry(&segment.node, ip);
        assert_eq!(shown["prefixlen"], length, "{shown}");
        let left = shown["valid_life_time"].as_u64().unwrap();
        assert!((1..=LIFE.as_secs()).contains(&left), "{shown}");
        assert_eq!(shown["deprecated"], true, "{shown}");
        assert!(shown.get("tentative").is_none(), "{shown}");
    }
    // The kernel shows no preferred lifetime for IPv4 addresses that stay for ever, only that they are deprecated.
    let six = entry(&segment.node, "fd00::7");
    assert_eq!(
        (&six["nodad"], &six["preferred_life_time"]),
        (&Value::from(true), &Value::from(0)),
        "{six}"
    );
}

#[test]
fn vip_is_never_chosen_as_source_address() {
    let segment = Segment::make();
    // Ours come first, which is the worst case for IPv4.
    change(&segment.node, on_eth0(&segment.node, parsed(&["192.0.2.7", "fd00::7"])), Vec::new());
    segment.node.ip("addr add 192.0.2.1/24 dev eth0");
    segment.node.ip("addr add fd00::1/64 dev eth0");
    segment.node.ip("route add default via 192.0.2.2 dev eth0");
    segment.node.ip("-6 route add default via fd00::2 dev eth0");
    for (to, expected) in [
        ("192.0.2.2", "192.0.2.1"),
        ("198.51.100.9", "192.0.2.1"),
        ("fd00::2", "fd00::1"),
        ("2001:db8::9", "fd00::1"),
    ] {
        let route = segment.node.ip_json(&format!("route get {to}"));
        assert_eq!(route[0]["prefsrc"], expected, "towards {to}: {}", route[0]);
    }
}

#[test]
fn add_and_remove_are_idempotent() {
    let segment = Segment::make();
    let all = on_eth0(&segment.node, parsed(&["192.0.2.7", "fd00::7"]));
    change(&segment.node, all.clone(), Vec::new());
    change(&segment.node, all.clone(), Vec::new());
    change(&segment.node, Vec::new(), all.clone());
    change(&segment.node, Vec::new(), all.clone());
    let nowhere: Vec<_> =
        all.into_iter().map(|address| InterfaceAddress { index: 9_999, ..address }).collect();
    change(&segment.node, Vec::new(), nowhere);
}

#[test]
fn failed_add_names_the_address() {
    let segment = Segment::make();
    segment.node.sysctl("net/ipv6/conf/eth0/disable_ipv6", "1");
    // In the middle of a datagram, and not of the first.
    let adds = on_eth0(&segment.node, fours(35).chain(parsed(&["fd00::7", "192.0.2.7"])));
    let adding = segment.node.start(move || async move {
        AddressClient::open(AddressMark::SERVICES).unwrap().add_all(&adds, LIFE).await
    });
    let errors: Vec<String> = adding.finish().iter().map(ToString::to_string).collect();
    assert_eq!(errors.len(), 1, "{errors:?}");
    assert!(errors[0].contains("fd00::7/128") && errors[0].contains("eth0"), "{errors:?}");
    assert!(errors[0].contains("disable_ipv6"), "{errors:?}");
    assert!(shown(&segment.node, "eth0").contains(&(parsed(&["192.0.2.7"])[0], 32)));
}

#[tokio::test]
async fn foreign_addresses_survive_removal_of_all_vips() {
    let segment = Segment::make();
    segment.node.ip("addr add 192.0.2.1/24 dev eth0");
    segment.node.ip("addr add 192.0.2.9/32 dev eth0");
    segment.node.ip("addr add fd00::9/128 dev eth0");
    let foreign = shown(&segment.node, "eth0");
    let ours = parsed(&["192.0.2.7", "192.0.2.8", "fd00::7", "fd00::8"]);
    change(&segment.node, on_eth0(&segment.node, ours.clone()), Vec::new());

    let mut view = View::of(&segment.node, 64).await;
    let expected: BTreeSet<IpAddr> = ours.into_iter().collect();
    view.until("our marks are read back", |view| view.ours() == expected).await;
    let index_of = |name: &InterfaceName| view.links.get(name).map(|link| link.index);
    let changes = interface::diff_addresses(&BTreeSet::new(), &view.addresses, index_of);
    change(&segment.node, changes.to_add, changes.to_remove);
    view.until("ours are gone", |view| view.ours().is_empty()).await;
    assert_eq!(shown(&segment.node, "eth0"), foreign);
    assert_eq!(view.on("eth0"), foreign);
}

#[tokio::test]
async fn new_monitor_recognizes_marked_leftovers() {
    let segment = Segment::make();
    segment.node.ip("addr add 192.0.2.9/32 dev eth0");
    let leftovers = parsed(&["192.0.2.7", "fd00::7"]);
    change(&segment.node, on_eth0(&segment.node, leftovers.clone()), Vec::new());
    let view = View::of(&segment.node, 64).await;
    assert_eq!(view.ours(), leftovers.into_iter().collect());
    let foreign =
        view.addresses.iter().find(|address| address.ip == parsed(&["192.0.2.9"])[0]).unwrap();
    assert_eq!(foreign.owner, AddressOwner::OtherProgram);
}

#[tokio::test]
async fn reconcile_applies_placements_and_converges() {
    let segment = Segment::make();
    let mut view = View::of(&segment.node, 64).await;
    let place = |vip: &str| InterfaceVip {
        interface: InterfaceName("eth0".to_owned()),
        vip: vip.parse().unwrap(),
    };
    let wanted: BTreeSet<InterfaceVip> = [place("192.0.2.7"), place("fd00::7")].into();
    let difference = |view: &View| {
        interface::diff_addresses(&wanted, &view.addresses, |name| {
            view.links.get(name).map(|link| link.index)
        })
    };
    let changes = difference(&view);
    assert_eq!((changes.to_add.len(), changes.to_remove.len()), (2, 0));
    change(&segment.node, changes.to_add, changes.to_remove);
    view.until("both are there and ours", |view| view.ours().len() == 2).await;
    assert_eq!(difference(&view), interface::AddressDiff::default());
}
