use super::*;
use announcer_core::model::links::{BondMonitor, PortState};
use shared::tasks::AbortOnDrop;

const MARK: AddressMark = AddressMark(248);

fn link(index: u32, name: &str) -> Interface {
    Interface { name: InterfaceName(name.to_owned()), index, mac: None, carrier: true }
}

fn interface_updated(link: Interface) -> NetlinkEvent {
    port_updated(link, InterfaceKind::Other, None)
}

fn port_updated(link: Interface, kind: InterfaceKind, master: Option<u32>) -> NetlinkEvent {
    NetlinkEvent::InterfaceUpdated(KernelInterface {
        interface: link,
        kind,
        is_up: true,
        master,
        port: PortState::default(),
    })
}

fn default_route(metric: u32, indexes: &[u32]) -> DefaultRoute {
    let hops = indexes.iter().map(|&index| NextHop { index, is_dead: false, gateway: None });
    DefaultRoute { family: Family::V4, metric, next_hops: hops.collect() }
}

fn without_carrier(index: u32, name: &str) -> Interface {
    Interface { carrier: false, ..link(index, name) }
}

fn address(index: u32, ip: &str, protocol: Option<u8>) -> KernelAddress {
    KernelAddress {
        metric: None,
        index,
        ip: ip.parse().unwrap(),
        length: 32,
        protocol,
        temporary: false,
        permanent: false,
        scope: 0,
        secondary: false,
        copy: false,
    }
}

fn host_address(link: &str, ip: &str, owner: AddressOwner) -> HostAddress {
    HostAddress {
        interface: name(link),
        ip: ip.parse().unwrap(),
        prefix_len: 32,
        owner,
        is_temporary: false,
        is_permanent: false,
    }
}

fn kernel_state_of(facts: impl IntoIterator<Item = NetlinkEvent>) -> KernelState {
    let mut kernel_state = KernelState::new(MARK);
    facts.into_iter().for_each(|fact| drop(kernel_state.apply(fact)));
    kernel_state
}

fn tables_of(facts: impl IntoIterator<Item = NetlinkEvent>) -> KernelTables {
    let mut state = KernelTables::default();
    facts.into_iter().for_each(|fact| state.insert(fact));
    state
}

fn name(name: &str) -> InterfaceName {
    InterfaceName(name.to_owned())
}

#[test]
fn only_our_mark_makes_an_address_ours() {
    let mut kernel_state = kernel_state_of([interface_updated(link(2, "eth0"))]);
    for (ip, protocol, owner) in [
        ("192.0.2.7", Some(248), AddressOwner::ThisProgram),
        ("192.0.2.8", Some(3), AddressOwner::OtherProgram),
        ("192.0.2.9", None, AddressOwner::OtherProgram),
    ] {
        let events = kernel_state.apply(NetlinkEvent::AddressUpdated(address(2, ip, protocol)));
        assert_eq!(events, [NetworkEvent::AddressUpdated(host_address("eth0", ip, owner))]);
    }
}

#[test]
fn permanent_marked_address_belongs_to_original_kube_vip() {
    let mut kernel_state = kernel_state_of([interface_updated(link(2, "eth0"))]);
    let permanent = KernelAddress { permanent: true, ..address(2, "192.0.2.7", Some(248)) };
    let mut expected = host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram);
    expected.is_permanent = true;
    assert_eq!(
        kernel_state.apply(NetlinkEvent::AddressUpdated(permanent)),
        [NetworkEvent::AddressUpdated(expected)]
    );
}

#[test]
fn address_with_new_owner_is_removed_and_added() {
    let mut kernel_state = kernel_state_of([interface_updated(link(2, "eth0"))]);
    kernel_state.apply(NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", Some(248))));
    let events = kernel_state.apply(NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None)));
    let expected = [
        NetworkEvent::AddressRemoved(host_address("eth0", "192.0.2.7", AddressOwner::ThisProgram)),
        NetworkEvent::AddressUpdated(host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram)),
    ];
    assert_eq!(events, expected);
}

#[test]
fn deprecated_address_is_updated_not_removed() {
    let mut kernel_state = kernel_state_of([interface_updated(link(2, "eth0"))]);
    let lasting = address(2, "2001:db8::7", None);
    kernel_state.apply(NetlinkEvent::AddressUpdated(lasting));
    let events = kernel_state
        .apply(NetlinkEvent::AddressUpdated(KernelAddress { temporary: true, ..lasting }));
    let seen = HostAddress {
        is_temporary: true,
        ..host_address("eth0", "2001:db8::7", AddressOwner::OtherProgram)
    };
    assert_eq!(events, [NetworkEvent::AddressUpdated(seen)]);
}

#[test]
fn unchanged_state_is_not_reported_again() {
    let facts = [
        interface_updated(link(2, "eth0")),
        NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None)),
    ];
    let mut kernel_state = kernel_state_of(facts.clone());
    assert_eq!(facts.clone().into_iter().flat_map(|fact| kernel_state.apply(fact)).count(), 0);
    assert_eq!(kernel_state.replace(tables_of(facts)), []);
}

#[test]
fn address_is_reported_once_its_interface_is_known() {
    let mut kernel_state = KernelState::new(MARK);
    assert_eq!(kernel_state.apply(NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None))), []);
    let events = kernel_state.apply(interface_updated(link(2, "eth0")));
    let expected = [
        NetworkEvent::InterfaceUpdated(link(2, "eth0")),
        NetworkEvent::AddressUpdated(host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram)),
    ];
    assert_eq!(events, expected);
}

#[test]
fn renamed_interface_keeps_its_addresses() {
    let mut kernel_state = kernel_state_of([
        interface_updated(link(2, "eth0")),
        NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None)),
    ]);
    let expected = [
        NetworkEvent::AddressRemoved(host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram)),
        NetworkEvent::InterfaceRemoved(name("eth0")),
        NetworkEvent::InterfaceUpdated(link(2, "lan0")),
        NetworkEvent::AddressUpdated(host_address("lan0", "192.0.2.7", AddressOwner::OtherProgram)),
    ];
    assert_eq!(kernel_state.apply(interface_updated(link(2, "lan0"))), expected);
}

#[test]
fn removed_interface_removes_only_its_addresses() {
    let mut kernel_state = kernel_state_of([
        interface_updated(link(2, "eth0")),
        interface_updated(link(3, "eth1")),
        NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None)),
        NetlinkEvent::AddressUpdated(address(3, "192.0.2.8", None)),
    ]);
    let expected = [
        NetworkEvent::AddressRemoved(host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram)),
        NetworkEvent::InterfaceRemoved(name("eth0")),
    ];
    assert_eq!(kernel_state.apply(NetlinkEvent::InterfaceRemoved(2)), expected);
    assert_eq!(kernel_state.apply(NetlinkEvent::InterfaceRemoved(2)), []);
}

#[test]
fn new_dump_reports_removals_first() {
    let mut kernel_state = kernel_state_of([
        interface_updated(link(2, "eth0")),
        interface_updated(link(3, "eth1")),
        NetlinkEvent::AddressUpdated(address(2, "192.0.2.7", None)),
        NetlinkEvent::AddressUpdated(address(3, "192.0.2.8", Some(248))),
    ]);
    let listed = tables_of([
        interface_updated(link(3, "eth1")),
        interface_updated(link(9, "eth0")),
        NetlinkEvent::AddressUpdated(address(9, "192.0.2.9", None)),
    ]);
    let expected = [
        NetworkEvent::AddressRemoved(host_address("eth0", "192.0.2.7", AddressOwner::OtherProgram)),
        NetworkEvent::InterfaceRemoved(name("eth0")),
        NetworkEvent::AddressRemoved(host_address("eth1", "192.0.2.8", AddressOwner::ThisProgram)),
        NetworkEvent::InterfaceUpdated(link(9, "eth0")),
        NetworkEvent::AddressUpdated(host_address("eth0", "192.0.2.9", AddressOwner::OtherProgram)),
    ];
    assert_eq!(kernel_state.replace(listed.clone()), expected);
    assert_eq!(kernel_state.tables, listed);
}

#[test]
fn default_interface_is_reported_once_even_if_absent() {
    let mut kernel_state = KernelState::new(MARK);
    assert_eq!(
        kernel_state.default_interface_event(),
        Some(NetworkEvent::DefaultInterfaceChanged(None))
    );
    assert_eq!(kernel_state.default_interface_event(), None);
    kernel_state.set_default_routes(vec![default_route(0, &[2])]);
    assert_eq!(kernel_state.default_interface_event(), None, "its name is not known yet");
    kernel_state.apply(interface_updated(link(2, "eth0")));
    assert_eq!(
        kernel_state.default_interface_event(),
        Some(NetworkEvent::DefaultInterfaceChanged(Some(name("eth0"))))
    );
}

#[test]
fn only_default_interface_changes_affect_default_routes() {
    let mut kernel_state =
        kernel_state_of([interface_updated(link(2, "eth0")), interface_updated(link(3, "eth1"))]);
    kernel_state.set_default_routes(vec![default_route(0, &[2])]);
    let down = |index, name| interface_updated(Interface { carrier: false, ..link(index, name) });
    assert!(kernel_state.may_affect_default_routes(&down(2, "eth0")));
    assert!(!kernel_state.may_affect_default_routes(&down(3, "eth1")));
    assert!(
        !kernel_state.may_affect_default_routes(&interface_updated(link(2, "eth0"))),
        "nothing changed"
    );
    assert!(kernel_state.may_affect_default_routes(&NetlinkEvent::InterfaceRemoved(2)));
    assert!(kernel_state.may_affect_default_routes(&NetlinkEvent::AddressRemoved(address(
        2,
        "192.0.2.1",
        None
    ))));
    assert!(
        !kernel_state.may_affect_default_routes(&NetlinkEvent::AddressRemoved(address(
            2,
            "192.0.2.7",
            Some(248)
        ))),
        "ours"
    );
}

#[test]
fn bridge_carrier_follows_uplinks_not_pods() {
    let down = |index, name| Interface { carrier: false, ..link(index, name) };
    let uplink = |link| port_updated(link, InterfaceKind::Other, Some(5));
    let bridge = port_updated(link(5, "br0"), InterfaceKind::Bridge, None);
    let pod = port_updated(link(6, "veth0"), InterfaceKind::Virtual, Some(5));
    let mut kernel_state = KernelState::new(MARK);
    assert_eq!(kernel_state.apply(bridge), [NetworkEvent::InterfaceUpdated(link(5, "br0"))]);
    assert_eq!(
        kernel_state.apply(pod),
        [NetworkEvent::InterfaceUpdated(link(6, "veth0"))],
        "no uplink: its own counts"
    );
    let events = kernel_state.apply(uplink(down(2, "eth0")));
    assert_eq!(
        events,
        [
            NetworkEvent::InterfaceUpdated(down(2, "eth0")),
            NetworkEvent::InterfaceUpdated(down(5, "br0"))
        ]
    );
    let events = kernel_state.apply(uplink(link(3, "eth1")));
    assert_eq!(
        events,
        [
            NetworkEvent::InterfaceUpdated(link(3, "eth1")),
            NetworkEvent::InterfaceUpdated(link(5, "br0"))
        ]
    );
    assert_eq!(
        kernel_state.apply(uplink(link(2, "eth0"))),
        [NetworkEvent::InterfaceUpdated(link(2, "eth0"))]
    );
    // Both uplinks lose their carrier; then one leaves the bridge and the other is removed: no uplink is left.
    assert_eq!(
        kernel_state.apply(uplink(down(2, "eth0"))),
        [NetworkEvent::InterfaceUpdated(down(2, "eth0"))]
    );
    let events = kernel_state.apply(uplink(down(3, "eth1")));
    assert_eq!(
        events,
        [
            NetworkEvent::InterfaceUpdated(down(3, "eth1")),
            NetworkEvent::InterfaceUpdated(down(5, "br0"))
        ]
    );
    assert_eq!(
        kernel_state.apply(interface_updated(down(2, "eth0"))),
        [],
        "another master makes no other link"
    );
    let events = kernel_state.apply(NetlinkEvent::InterfaceRemoved(3));
    assert_eq!(
        events,
        [
            NetworkEvent::InterfaceRemoved(name("eth1")),
            NetworkEvent::InterfaceUpdated(link(5, "br0"))
        ]
    );
}

#[test]
fn dump_reports_bridge_once_with_carrier_of_its_ports() {
    let pulled = Interface { carrier: false, ..link(9, "eth0") };
    let listed = [
        port_updated(link(5, "br0"), InterfaceKind::Bridge, None),
        port_updated(link(6, "veth0"), InterfaceKind::Virtual, Some(5)),
        port_updated(pulled.clone(), InterfaceKind::Other, Some(5)),
    ];
    let expected = [
        NetworkEvent::InterfaceUpdated(link(6, "veth0")),
        NetworkEvent::InterfaceUpdated(pulled),
        NetworkEvent::InterfaceUpdated(Interface { carrier: false, ..link(5, "br0") }),
    ];
    let mut kernel_state = KernelState::new(MARK);
    assert_eq!(kernel_state.replace(tables_of(listed.clone())), expected);
    assert_eq!(kernel_state.replace(tables_of(listed)), [], "nothing has changed");
}

#[test]
fn bond_has_its_own_carrier() {
    let bond = port_updated(link(5, "bond0"), InterfaceKind::Other, None);
    let slave = port_updated(
        Interface { carrier: false, ..link(2, "eth0") },
        InterfaceKind::Other,
        Some(5),
    );
    let mut kernel_state = kernel_state_of([bond]);
    assert_eq!(kernel_state.apply(slave).len(), 1);
}

#[test]
fn uplink_is_a_working_next_hop_and_default_interface_stays() {
    let mut dead = default_route(0, &[2]);
    dead.next_hops[0].is_dead = true;
    for (routes, uplink) in [
        (vec![default_route(0, &[2, 3])], "eth1"),
        (vec![default_route(0, &[2]), default_route(0, &[3])], "eth1"),
        (vec![default_route(9, &[3]), dead], "eth1"),
        (vec![default_route(9, &[3]), default_route(0, &[2])], "eth0"),
    ] {
        let links = [without_carrier(2, "eth0"), link(3, "eth1")];
        let mut kernel_state = kernel_state_of(links.map(interface_updated));
        kernel_state.set_default_routes(routes);
        assert_eq!(kernel_state.uplink_event(), Some(NetworkEvent::UplinkChanged(name(uplink))));
        assert_eq!(kernel_state.uplink_event(), None);
        assert_eq!(
            kernel_state.default_interface_event(),
            Some(NetworkEvent::DefaultInterfaceChanged(Some(name("eth0"))))
        );
    }
}

#[test]
fn bond_keeps_carrier_for_the_time_that_it_needs_to_change_cable() {
    let miimon = Duration::from_millis(100);
    let kind = InterfaceKind::Bond(BondMonitor { miimon, ..BondMonitor::default() });
    let card = |interface| port_updated(interface, InterfaceKind::Card, Some(5));
    let now = Instant::now();
    let after = |changes: Vec<NetlinkEvent>| {
        let mut kernel_state = kernel_state_of([
            card(without_carrier(2, "eth0")),
            card(link(3, "eth1")),
            port_updated(link(5, "bond0"), kind, None),
        ]);
        for mut change in changes {
            kernel_state.hold_carrier(&mut change, now);
            assert_eq!(kernel_state.apply(change), []);
        }
        kernel_state
    };
    let lost = || port_updated(without_carrier(5, "bond0"), kind, None);
    let reported = [NetworkEvent::InterfaceUpdated(without_carrier(5, "bond0"))];

    let mut repaired = after(vec![lost(), port_updated(link(5, "bond0"), kind, None)]);
    assert_eq!(repaired.release_carriers(now + miimon), []);

    let mut too_slow = after(vec![lost()]);
    assert_eq!(too_slow.release_carriers(now), []);
    assert_eq!(too_slow.release_carriers(now + miimon), reported);

    let mut without_cable = after(vec![lost()]);
    without_cable.apply(card(without_carrier(3, "eth1")));
    assert_eq!(without_cable.release_carriers(now), reported);
}

/// Reads the network configuration of the host that runs the test, and changes nothing.
#[tokio::test]
async fn published_network_equals_sum_of_events() {
    let (events_tx, mut events_rx) = tokio::sync::mpsc::channel(4_096);
    let (network_tx, mut network_rx) = watch::channel(Arc::<HostNetwork>::default());
    let metrics = LinkMonitorMetrics::register(&mut Registry::default());
    let monitor = run_link_monitor(MARK, events_tx, network_tx, metrics);
    let _monitor = AbortOnDrop::spawn("link monitor", monitor);

    let mut sent = HostNetwork::default();
    while !sent.is_synced() {
        sent.apply(events_rx.recv().await.unwrap());
    }
    let published = Arc::clone(&network_rx.wait_for(|network| network.is_synced()).await.unwrap());
    // Other interfaces of that host may change meanwhile.
    let loopback = |network: &HostNetwork| network.interface(&name("lo")).cloned();
    assert_eq!(loopback(&published).map(|interface| interface.index), Some(1));
    assert_eq!(loopback(&published), loopback(&sent));
}

#[test]
fn vip_with_a_copy_is_reported_as_removed_only_if_it_does_not_come_back() {
    use NetlinkEvent::{AddressRemoved, AddressUpdated};
    let mut state = kernel_state_of([interface_updated(link(2, "eth0"))]);
    let vip = address(2, "192.0.2.7", Some(248));
    let copy = KernelAddress { copy: true, ..vip };
    state.apply(AddressUpdated(vip));
    let moved =
        [AddressUpdated(copy), AddressRemoved(vip), AddressUpdated(vip), AddressRemoved(copy)];
    for event in moved.into_iter().chain([AddressUpdated(copy), AddressRemoved(vip)]) {
        assert_eq!(state.apply(event), []);
    }
    assert!(matches!(state.apply(AddressRemoved(copy))[..], [NetworkEvent::AddressRemoved(_)]));
}
