//! The control-plane address, which must not wait for the API server behind it.

use super::SECOND;
use crate::election::tests::network::{MS, SimulatedNetwork, default_group_id};
use crate::election::{ElectionEvent, Input};
use crate::model::hello::Epoch;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::TakeoverReason;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{NodeHealth, NodeName, Role};
use types::state_machine::StateMachine;

/// Listening, three probes, and one more timeout.
const MAX_TAKEOVER_TIME: Duration = Duration::from_millis(200);

fn set_api_server_down(network: &mut SimulatedNetwork, number: usize, is_down: bool) {
    let health = if is_down { NodeHealth::DOWN } else { NodeHealth::HEALTHY };
    set_health(network, number, health);
}

fn set_health(network: &mut SimulatedNetwork, number: usize, health: NodeHealth) {
    network.set_desired(number, |desired| desired.health.control_plane = health);
}

/// Returns whether the address is installed on this node.
fn has_vip(network: &SimulatedNetwork, number: usize) -> bool {
    !network.nodes[number].installed_vips.is_empty()
}

#[test]
fn first_node_answers_without_api_server() {
    let mut network = SimulatedNetwork::with_role(1, Role::ControlPlane, false);
    set_api_server_down(&mut network, 0, true);
    network.run(MAX_TAKEOVER_TIME);
    assert!(has_vip(&network, 0));
    let is_takeover = |news: &ElectionEvent| {
        matches!(news, ElectionEvent::TakenOver { reason: TakeoverReason::Unowned, .. })
    };
    assert!(network.nodes[0].events.iter().any(is_takeover), "{:?}", network.nodes[0].events);
}

#[test]
fn service_addresses_wait_for_leases() {
    let mut network = SimulatedNetwork::with_role(1, Role::Services, false);
    network.run(SECOND * 4);
    assert!(network.owners().is_empty());
}

#[test]
fn nodes_without_api_server_agree_on_one_owner() {
    let mut network = SimulatedNetwork::with_role(3, Role::ControlPlane, false);
    (0..3).for_each(|number| set_api_server_down(&mut network, number, true));
    network.run(MAX_TAKEOVER_TIME * 2);
    let owner = network.owner();
    network.run(SECOND * 10);
    assert_eq!(network.owner(), owner);
    let takeovers = |news: &&ElectionEvent| matches!(news, ElectionEvent::TakenOver { .. });
    let takeovers: usize =
        network.nodes.iter().map(|node| node.events.iter().filter(takeovers).count()).sum();
    assert_eq!(takeovers, 1);
}

#[test]
fn down_api_server_loses_the_address_for_good() {
    let mut network = SimulatedNetwork::with_role(3, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let first = network.owner();
    set_api_server_down(&mut network, first, true);
    network.run(MS * 200);
    let second = network.owner();
    assert_ne!(second, first);
    set_api_server_down(&mut network, first, false);
    network.run(SECOND * 70);
    assert_eq!(network.owner(), second);
}

#[test]
fn unresponsive_api_server_yields_only_to_a_healthy_one() {
    let mut network = SimulatedNetwork::with_role(3, Role::ControlPlane, true);
    network.run(SECOND * 32);
    let owner = network.owner();
    let others = [(owner + 1) % 3, (owner + 2) % 3];
    for number in others {
        set_health(&mut network, number, NodeHealth::SLOW);
    }
    network.run(MS * 200);
    set_health(&mut network, owner, NodeHealth::UNRESPONSIVE);
    network.run(SECOND * 3);
    assert_eq!(network.owner(), owner);
    set_health(&mut network, others[1], NodeHealth::HEALTHY);
    network.run(SECOND * 2);
    assert_eq!(network.owner(), others[1]);
}

#[test]
fn unresponsive_api_server_loses_even_a_new_address_at_once() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    set_health(&mut network, owner, NodeHealth::UNRESPONSIVE);
    network.run(MS * 300);
    assert_eq!(network.owner(), 1 - owner);
}

#[test]
fn process_with_services_hands_over_to_one_without() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.restart_as_instance(u8::try_from(1 - owner).unwrap(), "cp");
    network.run(SECOND * 2);
    set_api_server_down(&mut network, owner, true);
    network.run(SECOND * 2);
    assert_eq!(network.owner(), 1 - owner);
}

#[test]
fn nodes_of_another_cluster_have_no_rank() {
    let mut network = SimulatedNetwork::with_role(6, Role::ControlPlane, true);
    let another = Some(crate::model::hello::GroupId(7));
    for number in 2..6 {
        network.set_desired(number, |desired| {
            desired.candidate_groups.control_plane = another;
            desired.groups = Arc::default();
        });
    }
    network.run(SECOND * 32);
    let owner = network.owner();
    assert!(owner < 2);
    network.nodes[owner].is_running = false;
    network.run(MS * 250);
    assert!(has_vip(&network, 1 - owner), "its rank is the first");
}

#[test]
fn down_api_server_yields_to_a_slow_one() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    set_health(&mut network, 1 - owner, NodeHealth::SLOW);
    set_health(&mut network, owner, NodeHealth::DOWN);
    network.run(SECOND * 2);
    assert_eq!(network.owner(), 1 - owner);
}

#[test]
fn api_server_health_moves_no_service() {
    let mut network = SimulatedNetwork::with_role(3, Role::Services, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    set_api_server_down(&mut network, owner, true);
    network.run(SECOND);
    assert_eq!(network.owner(), owner);
}

#[test]
fn address_stays_until_an_api_server_recovers() {
    let mut network = SimulatedNetwork::with_role(3, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    for number in [(owner + 1) % 3, (owner + 2) % 3, owner] {
        set_api_server_down(&mut network, number, true);
        network.run(SECOND * 5);
    }
    assert_eq!(network.owner(), owner);
    let recovered = (owner + 1) % 3;
    set_api_server_down(&mut network, recovered, false);
    // An offer that was not accepted is repeated every second.
    network.run(SECOND * 2);
    assert_eq!(network.owner(), recovered);
}

#[test]
fn unhealthy_node_takes_the_address_if_there_is_no_other() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    let other = 1 - owner;
    set_api_server_down(&mut network, other, true);
    network.run(SECOND);
    network.nodes[owner].is_running = false;
    // The gateway proves that the network works.
    let mac = types::address::MacAddress::new([2, 0, 0, 0, 1, 0]);
    for _ in 0..20 {
        let now = network.now;
        let ip = "192.0.2.1".parse().unwrap();
        let heard = Input::NeighborReceived { ip, mac, gratuitous: false };
        network.nodes[other].election.handle_input(now, heard);
        network.run(MS * 50);
    }
    assert!(has_vip(&network, other));
}

#[test]
fn valid_lease_is_respected_where_no_member_is_heard() {
    let mut network = SimulatedNetwork::with_role(1, Role::ControlPlane, false);
    let holder = GroupHolder::HelloNode { node: NodeName("n9".to_owned()), epoch: Epoch(4) };
    let record = RecordedOwner { holder, expires_at: network.now + SECOND * 5 };
    let recorded_owners = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
    network.nodes[0].election.handle_input(network.now, Input::LeasesChanged(recorded_owners));
    network.run(SECOND * 4);
    assert!(network.owners().is_empty());
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0]);
}

#[test]
fn known_addresses_are_announced_despite_incomplete_state() {
    let mut network = SimulatedNetwork::with_role(1, Role::ControlPlane, false);
    network.set_desired(0, |desired| desired.incomplete = true);
    network.run(MAX_TAKEOVER_TIME);
    assert!(has_vip(&network, 0));
    assert!(network.nodes[0].election.ownership().incomplete);
    network.set_desired(0, |desired| desired.incomplete = false);
    network.run(MS * 10);
    assert!(!network.nodes[0].election.ownership().incomplete);
}

#[test]
fn owner_keeps_the_address_on_a_silent_segment() {
    let mut network = SimulatedNetwork::with_role(1, Role::ControlPlane, false);
    network.run(SECOND);
    let mac = types::address::MacAddress::new([2, 0, 0, 0, 1, 7]);
    for _ in 0..5 {
        let now = network.now;
        network.nodes[0].election.handle_input(now, Input::FrameReceived(mac));
        network.run(SECOND * 4);
        assert!(has_vip(&network, 0));
    }
    let is_release = |news: &ElectionEvent| matches!(news, ElectionEvent::Released { .. });
    assert!(!network.nodes[0].events.iter().any(is_release), "{:?}", network.nodes[0].events);
}

#[test]
fn isolated_owner_releases_to_the_lease_holder() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.nodes[owner].is_plugged = false;
    network.nodes[1 - owner].is_plugged = false;
    let holder =
        GroupHolder::HelloNode { node: NodeName(format!("n{}", 1 - owner)), epoch: Epoch(9) };
    let record = RecordedOwner { holder, expires_at: network.now + SECOND * 60 };
    let recorded_owners = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
    network.nodes[owner].election.handle_input(network.now, Input::LeasesChanged(recorded_owners));
    network.run(SECOND * 5);
    assert!(!network.owners().contains(&owner));
}

#[test]
fn processes_with_and_without_services_agree_on_one_owner() {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, false);
    network.restart_as_instance(1, "cp");
    network.nodes[1].is_plugged = false;
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0, 1], "each is alone");
    network.nodes[1].is_plugged = true;
    network.run(MS * 200);
    assert_eq!(network.owners().len(), 1);
    let owner = network.owner();
    network.run(SECOND * 10);
    assert_eq!(network.owner(), owner);
}

#[test]
fn view_during_the_probes_confirms_a_takeover_unless_they_are_answered() {
    for (other_address, epoch) in [("192.0.2.13", Epoch(5)), ("192.0.2.7", Epoch::PROVISIONAL)] {
        let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, false);
        network.make_plain_host(1, &["192.0.2.12", other_address]);
        network.nodes[0].election.options.policy.respect_unheard_holder = true;
        let holder = GroupHolder::HelloNode { node: NodeName("n9".to_owned()), epoch: Epoch(4) };
        let record = RecordedOwner { holder, expires_at: network.now + SECOND };
        let records = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
        let view = Input::LeasesChanged(records);
        network.nodes[0].election.handle_input(network.now, view.clone());
        network.run(MS * 900);
        let (ip, mac) = ("192.0.2.12".parse().unwrap(), network.nodes[1].mac);
        let witness = Input::NeighborReceived { ip, mac, gratuitous: false };
        network.nodes[0].election.handle_input(network.now, witness);
        while network.owners().is_empty() {
            network.run(MS);
            assert!(network.now.since_start() < SECOND * 2, "nobody took it");
        }
        network.nodes[0].election.handle_input(network.now, view);
        network.run(MS * 60);
        let owned = &network.nodes[0].election.ownership().groups[&default_group_id()];
        assert_eq!(owned.epoch, epoch, "beside a host with {other_address}");
    }
}

#[test]
fn peer_that_hears_nobody_waits_for_the_record_unless_the_address_was_released() {
    let holder = GroupHolder::HelloNode { node: NodeName("n9".to_owned()), epoch: Epoch(4) };
    let view = |holder, expires_at| {
        let record = RecordedOwner { holder, expires_at };
        Input::LeasesChanged(Arc::new(RecordedOwners::from([(default_group_id(), record)])))
    };
    for is_released in [true, false] {
        let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, false);
        network.make_plain_host(1, &["192.0.2.12"]);
        network.nodes[0].election.options.policy.respect_unheard_holder = true;
        let expires_at = network.now + SECOND;
        network.nodes[0].election.handle_input(network.now, view(holder.clone(), expires_at));
        network.run(MS * 999);
        let (ip, mac) = ("192.0.2.12".parse().unwrap(), network.nodes[1].mac);
        let witness = Input::NeighborReceived { ip, mac, gratuitous: false };
        network.nodes[0].election.handle_input(network.now, witness);
        if is_released {
            let released = view(GroupHolder::Released { epoch: Epoch(4) }, expires_at);
            network.nodes[0].election.handle_input(network.now, released);
        }
        network.run(MS * 200);
        if !is_released {
            assert!(!has_vip(&network, 0), "another peer may have taken it at the same time");
            let node = network.nodes[0].election.options.sender.node.clone();
            let ours = view(GroupHolder::HelloNode { node, epoch: Epoch(5) }, network.now + SECOND);
            network.nodes[0].election.handle_input(network.now, ours);
            network.run(MS * 5);
        }
        assert!(has_vip(&network, 0), "released: {is_released}");
    }
}

#[test]
fn peer_takes_address_of_an_expired_record_although_no_new_one_can_be_written() {
    let holder = GroupHolder::HelloNode { node: NodeName("n9".to_owned()), epoch: Epoch(4) };
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, false);
    network.make_plain_host(1, &["192.0.2.12"]);
    network.nodes[0].election.options.policy.respect_unheard_holder = true;
    let record = RecordedOwner { holder, expires_at: network.now + SECOND };
    let view = Input::LeasesChanged(Arc::new(RecordedOwners::from([(default_group_id(), record)])));
    network.nodes[0].election.handle_input(network.now, view);
    network.run(MS * 999);
    let (ip, mac) = ("192.0.2.12".parse().unwrap(), network.nodes[1].mac);
    let witness = Input::NeighborReceived { ip, mac, gratuitous: false };
    network.nodes[0].election.handle_input(network.now, witness);
    network.run(MS * 510);
    assert!(has_vip(&network, 0));
}

/// Returns three nodes and the owner, after the API server of whichever node had the address has stalled ten times.
fn network_after_stalls_in_turn() -> (SimulatedNetwork, usize) {
    let mut network = SimulatedNetwork::with_role(3, Role::ControlPlane, true);
    network.run(SECOND * 2);
    let mut moves = 0;
    for _ in 0..10 {
        let stalling = network.owner();
        set_health(&mut network, stalling, NodeHealth::UNRESPONSIVE);
        network.run(SECOND * 3);
        set_health(&mut network, stalling, NodeHealth::HEALTHY);
        network.run(SECOND * 3);
        moves += usize::from(network.owner() != stalling);
    }
    assert_eq!(moves, 1);
    let owner = network.owner();
    (network, owner)
}

#[test]
fn api_servers_that_stall_in_turn_move_the_address_once_until_they_are_calm() {
    let (mut network, owner) = network_after_stalls_in_turn();
    network.run(SECOND * 30);
    set_health(&mut network, owner, NodeHealth::UNRESPONSIVE);
    network.run(MS * 300);
    assert_ne!(network.owner(), owner);
}

#[test]
fn refused_connection_or_lost_cable_moves_the_address_at_once_after_stalls() {
    let (mut network, owner) = network_after_stalls_in_turn();
    set_health(&mut network, owner, NodeHealth::DOWN);
    network.run(MS * 300);
    assert_ne!(network.owner(), owner);

    let (mut network, owner) = network_after_stalls_in_turn();
    network.nodes[owner].is_plugged = false;
    network.run(MS * 300);
    assert!(network.owners().iter().any(|node| *node != owner));
}
