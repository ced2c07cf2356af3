use super::changes::{renewals, steps};
use super::*;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface};
use crate::model::traffic_rules::RestrictedPorts;
use crate::wire::nftables::{Batch, TableKind, TableName};
use ipnet::IpNet;
use std::time::Duration;
use types::limits::{MAX_ENFORCED_SOURCE_RANGES, MAX_PORTS};

const LIFETIME: Duration = Duration::from_secs(90);

fn name() -> TableName {
    TableName::new(TableKind::PortFilterA, "svc", table::TABLE_SUFFIX).unwrap()
}

fn vip(number: u16) -> Vip {
    format!("fd00::1:{number:x}").parse().unwrap()
}

fn tcp(ports: impl IntoIterator<Item = u16>) -> Arc<BTreeSet<ServicePort>> {
    Arc::new(ports.into_iter().map(ServicePort::tcp).collect())
}

fn restricted(ports: u16, ranges: usize) -> Vec<RestrictedPorts> {
    let range = |number| format!("2001:db8:{number:x}::/64").parse::<IpNet>().unwrap();
    let ports = (1..=ports).map(ServicePort::tcp).collect();
    vec![RestrictedPorts { ports, clients: (0..ranges).map(range).collect() }]
}

/// Returns `count` addresses, each with two open ports and source ranges.
fn rules(count: u16) -> FilterRules {
    FilterRules {
        open_ports: (0..count).map(|number| (vip(number), tcp([1, 2]))).collect(),
        restricted_ports: (0..count).map(|number| (vip(number), restricted(2, 1))).collect(),
        uplinks: ["eth0".parse().unwrap()].into(),
        ..FilterRules::default()
    }
}

fn transactions(before: &FilterRules, after: &FilterRules) -> Vec<Batch> {
    Batch::packed(steps(&name(), before, after, LIFETIME)).collect()
}

#[test]
fn unchanged_rules_need_no_transaction() {
    assert_eq!(transactions(&rules(3), &rules(3)), []);
}

#[test]
fn edit_of_one_service_costs_the_same_beside_500_others() {
    let edit = |count| {
        let mut after = rules(count);
        after.open_ports.insert(vip(0), tcp([1, 3]));
        after.restricted_ports.insert(vip(0), restricted(1, 2));
        transactions(&rules(count), &after)
    };
    assert_eq!(edit(1).len(), 1);
    assert_eq!(edit(501), edit(1));
}

#[test]
fn takeover_of_500_addresses_is_one_transaction() {
    let after = FilterRules { open_ports: rules(500).open_ports, ..FilterRules::default() };
    let name = name();
    let none = FilterRules::default();
    let all = [table::create_batch(&name, 2120, true)]
        .into_iter()
        .chain(steps(&name, &none, &after, LIFETIME));
    assert_eq!(Batch::packed(all).count(), 1);
}

#[test]
fn transactions_fit_the_socket_buffer_at_all_limits() {
    let mut large = rules(5_000);
    let ports = u16::try_from(MAX_PORTS).unwrap();
    large.open_ports.insert(vip(0), tcp(1..=u16::MAX));
    large.restricted_ports.insert(vip(0), restricted(ports, MAX_ENFORCED_SOURCE_RANGES));
    let none = FilterRules::default();
    let mut all = [transactions(&none, &large), transactions(&large, &none)].concat();
    all.extend(Batch::packed(renewals(&name(), &large, LIFETIME)));
    for batch in all {
        assert!(batch.encode(1).len() < 400 << 10, "{}", batch.encode(1).len());
    }
}

#[test]
fn only_addresses_of_this_node_are_guarded_and_all_are_restricted() {
    let open = |number| (vip(number), OpenPorts::Only(tcp([80])));
    let plan = TrafficRules {
        open_ports: [open(0), open(1), (vip(2), OpenPorts::All)].into(),
        restricted_ports: [(vip(1), restricted(1, 1))].into(),
        ..TrafficRules::default()
    };
    let rules = FilterRules::new([0, 2, 3].map(vip), &plan, &FilterRules::default());
    assert_eq!(rules.open_ports, [(vip(0), tcp([80]))].into());
    assert_eq!(rules.restricted_ports, plan.restricted_ports);
}

#[test]
fn address_of_a_deleted_service_keeps_its_ports_until_it_is_removed() {
    let (before, plan) = (rules(2), TrafficRules::default());
    let rules = FilterRules::new([vip(0)], &plan, &before);
    assert_eq!(rules.open_ports, [(vip(0), tcp([1, 2]))].into());
    assert_eq!(rules.restricted_ports, [(vip(0), restricted(2, 1))].into());
    assert_eq!(rules.uplinks, before.uplinks);
    assert!(FilterRules::new([], &plan, &rules).is_empty());
}

#[test]
fn addresses_of_other_programs_and_of_the_control_plane_are_not_filtered() {
    let [ours, wanted, control_plane, of_keepalived, kept_for_ipvs, anycast, of_kube_proxy] =
        [0, 1, 2, 3, 4, 5, 6].map(vip);
    let addresses = [
        ("eth0", ours, AddressOwner::ThisProgram, true),
        ("eth0", control_plane, AddressOwner::ThisProgram, true),
        ("eth0", of_keepalived, AddressOwner::OtherProgram, false),
        ("lo", kept_for_ipvs, AddressOwner::OtherProgram, true),
        ("lo", anycast, AddressOwner::OtherProgram, false),
        ("kube-ipvs0", of_kube_proxy, AddressOwner::OtherProgram, false),
        ("kube-ipvs0", ours, AddressOwner::OtherProgram, false),
    ];
    let mut network = HostNetwork::default();
    for (index, name) in (1..).zip(["lo", "eth0", "kube-ipvs0"]) {
        let interface = Interface { name: name.parse().unwrap(), index, mac: None, carrier: true };
        network.apply(NetworkEvent::InterfaceUpdated(interface));
    }
    for (name, vip, owner, is_temporary) in addresses {
        network.apply(NetworkEvent::AddressUpdated(HostAddress {
            interface: name.parse().unwrap(),
            ip: vip.ip(),
            prefix_len: 128,
            owner,
            is_temporary,
            is_permanent: !is_temporary,
        }));
    }
    let on_eth0 = |vip| InterfaceVip { interface: "eth0".parse().unwrap(), vip };
    let to_add = [wanted, of_keepalived].map(on_eth0).into();
    let added = added_vips(&to_add, &[control_plane.ip()].into(), &network);
    assert_eq!(added, [ours, wanted, kept_for_ipvs].into());
}
