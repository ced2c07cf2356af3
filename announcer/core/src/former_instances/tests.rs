use super::*;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface};
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use types::address::Vip;
use types::state_machine::Time;

fn eth0() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

fn ip(host: u8) -> IpAddr {
    IpAddr::from([192, 0, 2, host])
}

fn ips(hosts: &[u8]) -> BTreeSet<IpAddr> {
    hosts.iter().copied().map(ip).collect()
}

fn table(kind: TableKind, instance: &str, hosts: &[u8]) -> OtherTable {
    let name = TableName::new(kind, instance, "eth0").unwrap();
    OtherTable { kind, instance: instance.to_owned(), name, addresses: ips(hosts) }
}

/// Returns an address as a process of another instance adds it.
fn left_address(host: u8) -> HostAddress {
    HostAddress {
        interface: eth0(),
        ip: ip(host),
        prefix_len: 32,
        owner: AddressOwner::OtherProgram,
        is_temporary: true,
        is_permanent: false,
    }
}

fn network_with(addresses: impl IntoIterator<Item = HostAddress>) -> HostNetwork {
    let mut network = HostNetwork::default();
    let interface = Interface { name: eth0(), index: 2, mac: None, carrier: true };
    network.apply(NetworkEvent::InterfaceUpdated(interface));
    for address in addresses {
        network.apply(NetworkEvent::AddressUpdated(address));
    }
    network
}

#[test]
fn ended_process_loses_only_the_owned_addresses() {
    let kinds = [TableKind::Fence, TableKind::PortFilterA];
    let tables = kinds.map(|kind| table(kind, "svc", &[1, 2])).into();
    let network = network_with([left_address(1), left_address(2)]);
    let leftovers = find_leftovers(&ips(&[1, 3]), tables, &BTreeSet::new(), &network);
    let address = InterfaceAddress { interface: eth0(), index: 2, ip: ip(1), prefix_len: 32 };
    let expected = Leftovers {
        addresses: vec![address],
        entries: kinds.map(|kind| table(kind, "svc", &[1])).into(),
        awaits_running_process: false,
    };
    assert_eq!(leftovers, expected);
}

#[test]
fn process_for_other_addresses_loses_nothing_whether_it_runs_or_restarts() {
    for running in [BTreeSet::new(), ["cp".to_owned()].into()] {
        let tables = vec![table(TableKind::Fence, "cp", &[2])];
        let network = network_with([left_address(2)]);
        assert_eq!(find_leftovers(&ips(&[1]), tables, &running, &network), Leftovers::default());
    }
}

#[test]
fn address_in_the_fence_of_a_running_process_is_awaited() {
    let tables = ["cp", "ended"].map(|instance| table(TableKind::Fence, instance, &[1])).into();
    let running = ["cp".to_owned()].into();
    let leftovers = find_leftovers(&ips(&[1]), tables, &running, &network_with([left_address(1)]));
    assert_eq!(leftovers, Leftovers { awaits_running_process: true, ..Leftovers::default() });
}

#[test]
fn addresses_that_the_ended_process_has_not_added_stay() {
    let network = network_with([
        HostAddress { owner: AddressOwner::ThisProgram, ..left_address(1) },
        HostAddress { is_permanent: true, ..left_address(2) },
        HostAddress { prefix_len: 24, ..left_address(3) },
        HostAddress { interface: InterfaceName("lo".to_owned()), ..left_address(4) },
    ]);
    let tables = vec![table(TableKind::Fence, "cp", &[1, 2, 3, 4])];
    let leftovers = find_leftovers(&ips(&[1, 2, 3, 4]), tables.clone(), &BTreeSet::new(), &network);
    assert_eq!(leftovers, Leftovers { entries: tables, ..Leftovers::default() });
}

#[test]
fn nothing_is_taken_before_the_election_settles_or_after_a_shutdown() {
    let group = OwnedGroup {
        name: GroupName("pool".to_owned()),
        epoch: Epoch(1),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips: [Vip::new(ip(1)).unwrap()].into(),
        announce_generation: 0,
    };
    let owned = |settled, shutdown| {
        let groups = [(GroupId(1), group.clone())].into();
        let ownership = Ownership { groups, settled, shutdown, ..Ownership::default() };
        owned_addresses(&[(eth0(), ownership)].into())
    };
    assert_eq!(owned(true, ShutdownProgress::Unfinished), ips(&[1]));
    assert_eq!(owned(false, ShutdownProgress::Unfinished), ips(&[]));
    assert_eq!(owned(true, ShutdownProgress::LeftToKernel), ips(&[]));
}
