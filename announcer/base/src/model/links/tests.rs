use super::*;
use crate::model::host_network::{HostNetwork, NetworkEvent};
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName};

const FIRST: u32 = 2;
const SECOND: u32 = 3;
const BOND: u32 = 4;
const BRIDGE: u32 = 5;
const VLAN: u32 = 6;
const FAILOVER_TIME: Duration = Duration::from_millis(300);

fn mac(index: u32) -> MacAddress {
    MacAddress::new([2, 0, 0, 0, 0, u8::try_from(index).unwrap()])
}

fn add(links: &mut Links, index: u32, kind: InterfaceKind, master: Option<u32>) {
    let name = InterfaceName(format!("link{index}"));
    let interface = Interface { name, index, mac: Some(mac(index)), carrier: true };
    let port = PortState::default();
    links.insert(index, KernelInterface { interface, kind, is_up: true, master, port });
}

fn link(links: &mut Links, index: u32) -> &mut KernelInterface {
    links.get_mut(&index).unwrap()
}

/// A VLAN on a bridge on an active-backup bond.
fn stacked() -> Links {
    let monitor = BondMonitor {
        miimon: Duration::from_millis(100),
        downdelay: Duration::from_millis(200),
        ..BondMonitor::default()
    };
    let mut links = Links::new();
    add(&mut links, FIRST, InterfaceKind::Card, Some(BOND));
    add(&mut links, SECOND, InterfaceKind::Virtual, Some(BOND));
    add(&mut links, BOND, InterfaceKind::Bond(monitor), Some(BRIDGE));
    add(&mut links, BRIDGE, InterfaceKind::Bridge, None);
    add(&mut links, VLAN, InterfaceKind::ChildOf(BRIDGE), None);
    link(&mut links, SECOND).port.is_blocked = true;
    links
}

#[test]
fn bond_is_found_below_vlan_and_bridge() {
    let expected = LowerLinks {
        macs: [mac(FIRST), mac(SECOND)].into(),
        bond_failover_time: FAILOVER_TIME,
        active_ports: [FIRST].into(),
        has_bridge: true,
    };
    assert_eq!(lower_links(&stacked(), VLAN), expected);
    assert_eq!(lower_links(&stacked(), BOND), LowerLinks { has_bridge: false, ..expected });
}

#[test]
fn change_of_cable_changes_only_active_ports() {
    let mut links = stacked();
    let before = lower_links(&links, VLAN);
    link(&mut links, FIRST).interface.carrier = false;
    assert_eq!(lower_links(&links, VLAN), before);
    link(&mut links, FIRST).port.is_blocked = true;
    link(&mut links, SECOND).port.is_blocked = false;
    assert_eq!(lower_links(&links, VLAN), LowerLinks { active_ports: [SECOND].into(), ..before });
}

#[test]
fn failover_time_needs_a_monitor_and_a_second_card() {
    let unmonitored = BondMonitor { arp_missed_max: 2, ..BondMonitor::default() };
    assert_eq!(unmonitored.failover_time(), Duration::ZERO);
    let by_arp = BondMonitor { arp_interval: Duration::from_millis(250), ..unmonitored };
    assert_eq!(by_arp.failover_time(), Duration::from_secs(1));
    let mut links = stacked();
    links.remove(&SECOND);
    assert_eq!(lower_links(&links, VLAN).bond_failover_time, Duration::ZERO);
}

#[test]
fn carrier_may_recover_while_a_card_has_one() {
    let mut links = stacked();
    assert_eq!(carrier_recovery_time(&links, FIRST), None);
    link(&mut links, FIRST).interface.carrier = false;
    assert_eq!(carrier_recovery_time(&links, VLAN), Some(FAILOVER_TIME));
    link(&mut links, SECOND).interface.carrier = false;
    assert_eq!(carrier_recovery_time(&links, VLAN), None);
}

#[test]
fn active_ports_of_bridge_follow_uplink_not_guests() {
    for kind in [InterfaceKind::Card, InterfaceKind::Virtual] {
        let mut links = Links::new();
        add(&mut links, FIRST, kind, Some(BRIDGE));
        add(&mut links, BRIDGE, InterfaceKind::Bridge, None);
        add(&mut links, 20, InterfaceKind::Virtual, Some(BRIDGE));
        assert_eq!(lower_links(&links, BRIDGE).active_ports, BTreeSet::from([FIRST]));
        link(&mut links, FIRST).port.is_blocked = true;
        assert!(lower_links(&links, BRIDGE).active_ports.is_empty());
    }
}

#[test]
fn loop_of_links_has_no_active_port() {
    let mut links = Links::new();
    add(&mut links, BRIDGE, InterfaceKind::Bridge, None);
    add(&mut links, VLAN, InterfaceKind::ChildOf(BRIDGE), Some(BRIDGE));
    assert!(lower_links(&links, VLAN).active_ports.is_empty());
}

#[test]
fn other_macs_leave_out_pods_and_leases() {
    let [veth_card, pod_bridge, pod, lease] = [10, 11, 12, 13];
    let mut links = Links::new();
    add(&mut links, FIRST, InterfaceKind::Card, None);
    add(&mut links, SECOND, InterfaceKind::Card, None);
    add(&mut links, veth_card, InterfaceKind::Virtual, None);
    add(&mut links, pod_bridge, InterfaceKind::Bridge, None);
    add(&mut links, pod, InterfaceKind::Virtual, Some(pod_bridge));
    add(&mut links, lease, InterfaceKind::MacvlanOf(FIRST), None);
    let mut network = HostNetwork::default();
    for (index, ip, prefix_len) in [
        (veth_card, "192.0.2.12", 24),
        (pod_bridge, "10.244.0.1", 24),
        (pod, "fe80::1", 64),
        (lease, "192.0.2.50", 32),
    ] {
        network.apply(NetworkEvent::AddressUpdated(HostAddress {
            interface: links[&index].interface.name.clone(),
            ip: ip.parse().unwrap(),
            prefix_len,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        }));
    }
    network.apply(NetworkEvent::LinksChanged(links.clone()));
    let others = network.other_macs(&links[&FIRST].interface);
    assert_eq!(others, BTreeSet::from([mac(SECOND), mac(veth_card)]));
}
