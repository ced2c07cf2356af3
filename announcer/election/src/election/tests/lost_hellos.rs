//! Members that hear only some of each other's hellos, and Leases that contradict them.

use super::{SECOND, millis_until_takeover, three_nodes_with_owner};
use crate::election::tests::network::{MS, SimulatedNetwork, default_group_id};
use crate::election::{Input, Output};
use crate::model::hello::{
    BootId, CandidateGroups, Epoch, Hello, HelloKind, ReportedState, Sender, Statement,
};
use crate::model::interface_input::InterfaceState;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::TakeoverReason;
use std::sync::Arc;
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName};
use types::state_machine::StateMachine;

const GATEWAY: MacAddress = MacAddress::new([2, 0, 0, 0, 1, 0]);

/// Sends a hello with this statement about the group from one node to another.
fn send_statement(
    network: &mut SimulatedNetwork,
    from: usize,
    to: usize,
    epoch: u64,
    state: ReportedState,
) {
    let hello = forged_hello(network, from, to, epoch, state);
    let (now, mac) = (network.now, network.nodes[from].mac);
    network.nodes[to]
        .election
        .handle_input(now, Input::HelloReceived { hello, mac, is_unicast: false });
}

fn forged_hello(
    network: &mut SimulatedNetwork,
    from: usize,
    to: usize,
    epoch: u64,
    state: ReportedState,
) -> Hello {
    network.forged_hellos += 1;
    let mac = network.nodes[from].mac;
    let statement = Statement { group: default_group_id(), epoch: Epoch(epoch), state };
    Hello {
        sender: sender(from),
        process_start: BootId(u64::try_from(from).unwrap()),
        sequence: network.forged_hellos << 40,
        interval: if state.is_owner() { MS * 50 } else { SECOND },
        health: NodeHealthByRole::default(),
        candidate_groups: CandidateGroups::default(),
        kind: HelloKind::Regular,
        macs: vec![mac],
        recent_senders: vec![sender(to).id()],
        owned_count: u32::from(state.is_owner()),
        statements: vec![statement],
        forwarding: None,
        answer_time: Duration::from_millis(500),
        candidacies: Vec::new(),
        fence_yields: false,
    }
}

fn sender(number: usize) -> Sender {
    Sender { node: NodeName(format!("n{number}")), instance: "svc".to_owned() }
}

fn set_recorded_owner(
    network: &mut SimulatedNetwork,
    reader: usize,
    holder: usize,
    epoch: u64,
    valid_for: Duration,
) {
    let now = network.now;
    let holder = GroupHolder::HelloNode { node: sender(holder).node, epoch: Epoch(epoch) };
    let recorded_owner = RecordedOwner { holder, expires_at: now + valid_for };
    let recorded_owners = Arc::new(RecordedOwners::from([(default_group_id(), recorded_owner)]));
    network.nodes[reader].election.handle_input(now, Input::LeasesChanged(recorded_owners));
}

#[test]
fn member_that_stops_claiming_is_replaced_at_once() {
    let (mut network, owner) = three_nodes_with_owner();
    let third = (owner + 2) % 3;
    for node in 0..3 {
        network.nodes[node].is_running = node == third;
    }
    // It lost its carrier for a moment, and could not send "released".
    for _ in 0..6 {
        send_statement(&mut network, owner, third, 1, ReportedState::NotOwned);
        network.run(MS * 40);
    }
    assert_eq!(network.owners(), [third]);
}

#[test]
fn unicast_hellos_keep_the_owner_without_multicast() {
    let (mut network, owner) = three_nodes_with_owner();
    network.multicast = false;
    for _ in 0..40_000 {
        assert!(
            network.nodes.iter().all(|node| node.election.heard_members().lossy_nodes.is_empty())
        );
        network.run(MS);
        assert_eq!(network.owners(), [owner], "at {:?}", network.now);
    }
}

#[test]
fn takeover_by_lease_lasts_without_members() {
    let mut network = SimulatedNetwork::with_nodes(2);
    network.run(SECOND);
    let owner = network.owner();
    let other = 1 - owner;
    set_recorded_owner(&mut network, other, owner, 1, SECOND);
    network.nodes[owner].is_plugged = false;
    network.nodes[owner].is_running = false;
    network.run(SECOND * 2);
    for _ in 0..5_000 {
        network.run(MS);
        assert_eq!(network.owners(), [other], "at {:?}", network.now);
    }
    assert_eq!(
        network.nodes[other].election.ownership().groups[&default_group_id()].reason,
        TakeoverReason::LeaseExpired
    );
}

#[test]
fn group_is_left_to_an_owner_that_only_others_hear() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    for node in 0..3 {
        // No other node may take it over meanwhile.
        network.nodes[node].is_running = node == owner;
    }
    send_statement(&mut network, other, owner, 9, ReportedState::NotOwned);
    network.run(MS * 10);
    assert!(network.owners().is_empty());
    send_statement(&mut network, other, owner, 9, ReportedState::NotOwned);
    network.run(MS * 1_500);
    assert!(network.owners().is_empty(), "somebody else hears an owner");
}

#[test]
fn report_of_the_new_owner_does_not_end_a_handover() {
    let (mut network, owner) = three_nodes_with_owner();
    network.set_desired(owner, |desired| desired.health.services = NodeHealth::EXCLUDED);
    let now = network.now;
    network.nodes[owner].election.handle_timeout(now);
    send_statement(&mut network, (owner + 1) % 3, owner, 2, ReportedState::NotOwned);
    assert!(network.nodes[owner].election.ownership().groups.contains_key(&default_group_id()));
    network.nodes[owner].election.handle_timeout(now);
    assert!(network.nodes[owner].election.ownership().groups.contains_key(&default_group_id()));
}

#[test]
fn released_group_is_left_to_the_target_of_the_handover() {
    let (mut network, owner) = three_nodes_with_owner();
    let (other, third) = ((owner + 1) % 3, (owner + 2) % 3);
    for node in 0..3 {
        network.nodes[node].is_running = node == third;
    }
    send_statement(&mut network, owner, third, 1, ReportedState::HandingOver(sender(other).id()));
    send_statement(&mut network, owner, third, 1, ReportedState::Released);
    network.run(MS * 140);
    assert!(network.owners().is_empty(), "the taker was not heard, and may be there");
}

#[test]
fn released_group_waits_after_a_lost_hello_unless_its_owner_shuts_down() {
    for (lost_hellos, kind, waits) in [
        (0, HelloKind::Regular, false),
        (1, HelloKind::Regular, true),
        (1, HelloKind::Goodbye, false),
    ] {
        let (mut network, owner) = three_nodes_with_owner();
        let first_rank = {
            let (mut twin, _) = three_nodes_with_owner();
            twin.nodes[owner].is_running = false;
            twin.run(SECOND);
            twin.owner()
        };
        for node in 0..3 {
            network.nodes[node].is_running = node == first_rank;
        }
        let claim = forged_hello(&mut network, owner, first_rank, 1, ReportedState::Owned);
        let mut release = forged_hello(&mut network, owner, first_rank, 1, ReportedState::Released);
        release.sequence = claim.sequence + ((1 + lost_hellos) << Hello::UNICAST_SEQUENCE_BITS);
        release.kind = kind;
        let (now, mac) = (network.now, network.nodes[owner].mac);
        for hello in [claim, release] {
            let input = Input::HelloReceived { hello, mac, is_unicast: false };
            network.nodes[first_rank].election.handle_input(now, input);
        }
        network.run(MS * 50);
        assert_eq!(network.owners().is_empty(), waits, "{lost_hellos} lost, {kind:?}");
        network.run(MS * 60);
        assert_eq!(network.owners(), [first_rank]);
    }
}

#[test]
fn lease_of_a_holder_without_claim_is_corrected() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    for _ in 0..6 {
        set_recorded_owner(&mut network, owner, other, 1, SECOND * 5);
        network.run(SECOND);
    }
    assert_eq!(network.owner(), owner);
    assert_eq!(
        network.nodes[owner].election.ownership().groups[&default_group_id()].epoch,
        Epoch(2)
    );
}

#[test]
fn yielded_group_is_left_alone_while_the_lease_is_valid() {
    let (mut network, owner) = three_nodes_with_owner();
    for node in 0..3 {
        network.nodes[node].is_running = node == owner;
    }
    let gateway = "192.0.2.1".parse().unwrap();
    let own = network.nodes[owner].mac;
    let interface = InterfaceState {
        carrier: true,
        mac: Some(own),
        gateways: [gateway].into(),
        ..InterfaceState::default()
    };
    let answer = Input::NeighborReceived { ip: gateway, mac: GATEWAY, gratuitous: false };
    for second in 0..10_u32 {
        let now = network.now;
        network.nodes[owner].election.handle_input(now, Input::InterfaceChanged(interface.clone()));
        network.nodes[owner].election.handle_input(now, answer.clone());
        if second == 5 {
            // Only the hellos of the holder are lost.
            let (ip, mac) = ("192.0.2.7".parse().unwrap(), network.nodes[(owner + 1) % 3].mac);
            let announcement = Input::NeighborReceived { ip, mac, gratuitous: true };
            network.nodes[owner].election.handle_input(now, announcement);
        }
        if second >= 5 {
            set_recorded_owner(&mut network, owner, (owner + 1) % 3, 7, SECOND * 5);
        }
        network.run(SECOND);
        assert_eq!(network.owners().is_empty(), second >= 5, "at {:?}", network.now);
    }
}

#[test]
fn unheard_owner_keeps_group_only_while_the_gateway_answers() {
    let (mut network, owner) = three_nodes_with_owner();
    (0..3).for_each(|node| network.nodes[node].is_running = node == owner);
    let (other, gateway) = ((owner + 1) % 3, "192.0.2.1".parse().unwrap());
    let election = &mut network.nodes[owner].election;
    let interface = InterfaceState { gateways: [gateway].into(), ..election.interface.clone() };
    election.handle_input(network.now, Input::InterfaceChanged(interface));
    for second in 0..15 {
        let mut hello = forged_hello(&mut network, other, owner, 1, ReportedState::NotOwned);
        hello.recent_senders.clear();
        let (now, mac) = (network.now, network.nodes[other].mac);
        let election = &mut network.nodes[owner].election;
        election.handle_input(now, Input::HelloReceived { hello, mac, is_unicast: false });
        if second <= 7 {
            election.handle_input(
                now,
                Input::NeighborReceived { ip: gateway, mac: GATEWAY, gratuitous: false },
            );
        }
        network.run(SECOND);
        assert_eq!(network.owners().is_empty(), second > 7, "at {:?}", network.now);
    }
}

#[test]
fn unicast_hellos_are_no_gaps_for_other_members() {
    let (mut network, owner) = three_nodes_with_owner();
    let (other, third) = ((owner + 1) % 3, (owner + 2) % 3);
    for _ in 0..20 {
        send_statement(&mut network, other, owner, 0, ReportedState::NotOwned);
        let now = network.now;
        let mac = network.nodes[other].mac;
        let ip = "192.0.2.7".parse().unwrap();
        let answer = Input::NeighborReceived { ip, mac, gratuitous: true };
        network.nodes[owner].election.handle_input(now, answer);
        network.run(MS * 50);
    }
    assert!(network.nodes[third].events.is_empty(), "{:?}", network.nodes[third].events);
    assert!(millis_until_takeover(&mut network, 9) <= 1);
}

#[test]
fn new_node_finds_the_owner_by_probes_without_multicast() {
    let (mut network, owner) = three_nodes_with_owner();
    network.multicast = false;
    let other = (owner + 1) % 3;
    network.restart(u8::try_from(other).unwrap());
    network.run(SECOND * 3);
    assert_eq!(network.owners().len(), 1, "one of them gave way");
}

#[test]
fn two_owners_find_each_other_by_an_announcement() {
    let (mut network, owner) = three_nodes_with_owner();
    let (now, other) = (network.now, (owner + 1) % 3);
    network.restart(u8::try_from(other).unwrap());
    network.nodes[other]
        .election
        .handle_input(now, Input::InterfaceChanged(InterfaceState::default()));
    let mac = MacAddress::new([2, 0, 0, 0, 9, 9]);
    let ip = "192.0.2.7".parse().unwrap();
    let answer = Input::NeighborReceived { ip, mac, gratuitous: true };
    network.nodes[owner].election.handle_input(now, answer);
    let outputs = network.nodes[owner].election.handle_timeout(now);
    let said = outputs.iter().any(
        |output| matches!(output, Output::SendHello { hello, to: Some(to) } if *to == mac && hello.owned_count == 1),
    );
    assert!(said, "{outputs:?}");
}

#[test]
fn own_hello_that_comes_back_is_no_duplicate_name() {
    let (mut network, owner) = three_nodes_with_owner();
    let mut hello = forged_hello(&mut network, owner, owner, 1, ReportedState::NotOwned);
    hello.candidate_groups.services = Some(default_group_id());
    let of_other_host = Hello { process_start: BootId(99), ..hello.clone() };
    for (hello, is_kept) in [(hello, true), (of_other_host, false)] {
        let input = Input::HelloReceived { hello, mac: GATEWAY, is_unicast: false };
        network.nodes[owner].election.handle_input(network.now, input);
        network.run(SECOND);
        assert_eq!(network.owners().contains(&owner), is_kept);
    }
}

#[test]
fn node_of_another_cluster_with_the_name_of_the_owner_moves_nothing() {
    let (mut network, owner) = three_nodes_with_owner();
    for _ in 0..100 {
        for receiver in 0..3 {
            let mut hello = forged_hello(&mut network, owner, receiver, 1, ReportedState::NotOwned);
            hello.process_start = BootId(99);
            hello.candidate_groups.services = Some(crate::model::hello::GroupId(7));
            network.nodes[receiver].election.handle_input(
                network.now,
                Input::HelloReceived { hello, mac: GATEWAY, is_unicast: false },
            );
        }
        network.run(MS * 30);
        assert_eq!(network.owners(), [owner]);
    }
}
