//! Rules of the election, one by one, on a perfect network.

mod apart;
mod cable;
mod control_plane;
mod process_pairs;
mod rare;
mod reported;
mod restart;
mod split;

use super::{ElectionEvent, Input, InstalledGroups, InterfaceState, ReleaseReason};
use crate::election::Output;
use crate::election::takeover::rendezvous_hash;
use crate::election::tests::cable::{MS, SimulatedNetwork, default_group_id};
use crate::model::hello::Epoch;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::{ShutdownProgress, TakeoverReason};
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeHealth, NodeName};
use types::state_machine::StateMachine;

const SECOND: Duration = Duration::from_secs(1);

/// Returns three nodes that have agreed on an owner, and that owner.
fn three_nodes_with_owner() -> (SimulatedNetwork, usize) {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.run(SECOND);
    let owner = network.owner();
    (network, owner)
}

/// Returns the number of milliseconds until another node than `old_owner` owns the group.
fn millis_until_takeover(network: &mut SimulatedNetwork, old_owner: usize) -> u32 {
    for elapsed_millis in 0..5_000 {
        if network.owners().iter().any(|owner| *owner != old_owner) {
            return elapsed_millis;
        }
        network.run(MS);
    }
    panic!("nobody took it");
}

#[test]
fn one_node_takes_over_a_group_without_owner() {
    let (network, owner) = three_nodes_with_owner();
    let owned = &network.nodes[owner].election.ownership().groups[&default_group_id()];
    assert_eq!(owned.reason, TakeoverReason::Unowned);
    assert_eq!(owned.vips.len(), 1, "nobody answered for the address");
}

#[test]
fn a_single_node_takes_over_at_once() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |wanted| wanted.is_single_node = true);
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0]);
}

#[test]
fn nobody_moves_while_nothing_happens() {
    let (mut network, owner) = three_nodes_with_owner();
    let epoch = network.nodes[owner].election.ownership().groups[&default_group_id()].epoch;
    network.run(SECOND * 30);
    assert_eq!(network.owner(), owner);
    assert_eq!(network.nodes[owner].election.ownership().groups[&default_group_id()].epoch, epoch);
}

#[test]
fn an_idle_process_is_not_considered_delayed() {
    let mut network = SimulatedNetwork::with_nodes(3);
    for _ in 0..5_000 {
        network.run(MS);
        assert!(network.nodes.iter().all(|node| !node.election.is_catching_up(network.now)));
    }
}

#[test]
fn a_delayed_process_catches_up_before_it_acts() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_running = false;
    network.run(SECOND);
    network.nodes[owner].is_running = true;
    network.run(MS);
    let node = &mut network.nodes[owner];
    assert!(node.election.is_catching_up(network.now));
    node.election.handle_input(network.now, Input::InstalledGroups(InstalledGroups::default()));
    assert!(node.election.next_timeout().is_some_and(|at| at > network.now), "it would never rest");
}

#[test]
fn a_pulled_cable_causes_a_takeover_within_three_intervals_and_a_rank_delay() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    assert!((90..=172).contains(&elapsed_millis), "{elapsed_millis} ms");
    assert!(network.nodes.iter().any(|node| {
        node.events.iter().any(|news| matches!(news, ElectionEvent::TakenOver { owner_silence: after, .. } if !after.is_zero()))
    }));
    let owned = network
        .nodes
        .iter()
        .filter(|node| node.is_plugged)
        .find_map(|node| node.election.ownership().groups.get(&default_group_id()));
    let owned = owned.unwrap();
    let silence = owned.since.since(owned.owner_lost_at.unwrap());
    assert!(silence >= MS * 100 && silence <= MS * 172, "{silence:?}");
}

#[test]
fn a_node_without_kube_vip_is_witness_enough_for_two() {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.make_plain_host(2, &["192.0.2.12"]);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    assert!((90..=172).contains(&elapsed_millis), "{elapsed_millis} ms");
}

#[test]
fn the_owner_and_the_next_three_in_rank_may_be_lost_at_once() {
    for nodes in [5, 8, 12] {
        let mut network = SimulatedNetwork::with_nodes(nodes);
        network.run(SECOND * 2);
        let owner = network.owner();
        let mut others: Vec<usize> = (0..network.nodes.len()).filter(|it| *it != owner).collect();
        let hash = |node: &usize| {
            rendezvous_hash(default_group_id(), network.nodes[*node].election.our_id)
        };
        others.sort_by_key(|node| std::cmp::Reverse(hash(node)));
        let survivors = others.split_off(3);
        for lost in others.into_iter().chain([owner]) {
            network.nodes[lost].is_running = false;
            network.nodes[lost].is_plugged = false;
        }
        let witness = MacAddress::new([2, 0, 0, 0, 9, 9]);
        let mut elapsed_millis = 0;
        while network.owners().is_empty() {
            network.run(MS);
            elapsed_millis += 1;
            assert!(elapsed_millis < 400, "nobody has taken it, {nodes} nodes");
            // A router or a client, for the last node alone.
            let answer = Input::NeighborReceived {
                ip: "192.0.2.1".parse().unwrap(),
                mac: witness,
                gratuitous: false,
            };
            let now = network.now;
            network.nodes[survivors[0]].election.handle_input(now, answer);
        }
        assert_eq!(network.owner(), survivors[0]);
    }
}

#[test]
fn a_takeover_from_a_live_owner_is_counted_by_members_that_would_have_waited() {
    let (mut network, owner) = three_nodes_with_owner();
    let (id, patient) = (network.nodes[owner].election.our_id, (owner + 1) % 3);
    let timeout = |network: &SimulatedNetwork| {
        let member = network.nodes[patient].election.members.get(id).unwrap();
        member.silent_at().since(member.last_hello_at)
    };
    for _ in 0..3 {
        network.nodes[patient].election.members.record_false_positive(id, network.now);
        network.run(SECOND * 2);
    }
    assert_eq!(timeout(&network), MS * 600);
    network.nodes[owner].is_plugged = false;
    network.run(MS * 300);
    assert_eq!(network.owners().len(), 2, "the third node has taken over");
    network.nodes[owner].is_plugged = true;
    network.run(MS * 60);
    // As an owner again, and after the lost hellos are forgotten.
    for other in (0..3).filter(|it| *it != owner) {
        network.set_desired(other, |wanted| wanted.health.services = NodeHealth::EXCLUDED);
    }
    network.run(SECOND * 10);
    assert_eq!(network.owner(), owner);
    assert_eq!(timeout(&network), MS * 1_200);
}

#[test]
fn an_owner_that_returns_releases_at_once_and_nothing_moves_again() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    network.run(SECOND / 2);
    network.nodes[owner].is_plugged = true;
    network.run(MS * 52);
    let next = network.owner();
    assert_ne!(next, owner);
    network.run(SECOND * 10);
    assert_eq!(network.owner(), next);
}

#[test]
fn no_takeover_while_the_kernel_of_a_stopped_process_answers() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_running = false;
    network.nodes[owner].kernel_answers = true;
    network.run(Duration::from_millis(480));
    assert!(network.owners().is_empty(), "its kernel serves");
    // The fence closes.
    network.nodes[owner].kernel_answers = false;
    assert!(millis_until_takeover(&mut network, owner) <= 100);
}

#[test]
fn without_a_fence_no_takeover_until_the_addresses_of_a_dead_process_expire() {
    for nodes in [3, 8] {
        let mut network = SimulatedNetwork::with_nodes(nodes);
        network.is_unfenced = true;
        network.run(SECOND * 2);
        let owner = network.owner();
        network.nodes[owner].is_running = false;
        network.nodes[owner].kernel_answers = true;
        network.run(MS * 3_300);
        assert!(network.owners().is_empty(), "its kernel serves");
        network.nodes[owner].kernel_answers = false;
        assert!(millis_until_takeover(&mut network, owner) <= 100);
    }
}

#[test]
fn the_second_in_rank_waits_for_the_first_whenever_the_kernel_stops_answering() {
    for served in (60..640).step_by(7) {
        let (mut network, owner) = three_nodes_with_owner();
        network.nodes[owner].is_running = false;
        network.nodes[owner].kernel_answers = true;
        network.run(MS * served);
        network.nodes[owner].kernel_answers = false;
        // Without hellos of the first one, the second in rank takes over as well.
        network.drops_owner_hellos = true;
        let first = millis_until_takeover(&mut network, owner);
        let one = network.owner();
        while network.owners() == [one] {
            network.run(MS);
            assert!(network.now.since_start() < SECOND * 5, "only one took it, after {served} ms");
        }
        let second = network.now;
        let apart =
            second.since(network.nodes[one].election.ownership().groups[&default_group_id()].since);
        assert!(apart >= MS * 18, "{apart:?} apart, after {served} ms and {first} ms");
    }
}

/// Returns the time between the takeovers of both other nodes, whose hellos are lost from then on, if those in `starved`
/// get no processor time for `length` from `start` on after the owner's cable was pulled.
fn between_takeovers(start: Duration, length: Duration, starved: &[usize]) -> Duration {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    network.drops_owner_hellos = true;
    network.run(start);
    let starved_until = network.now + length;
    starved.iter().for_each(|node| network.nodes[*node].starved_until = starved_until);
    let mut first_takeover = None;
    loop {
        network.run(MS);
        let taken = network.owners().iter().filter(|it| **it != owner).count();
        if taken > 0 {
            let first = *first_takeover.get_or_insert(network.now);
            if taken == 2 || network.now >= first + SECOND {
                return network.now.since(first);
            }
        }
    }
}

#[test]
fn a_node_that_is_late_for_its_turn_does_not_act_in_the_turn_of_the_next() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    let first = network.owners().into_iter().find(|it| *it != owner).unwrap();
    let second = 3 - owner - first;
    let start = MS * (elapsed_millis - 2);
    for late_millis in 1..100 {
        for starved in [&[first] as &[usize], &[second], &[first, second]] {
            let apart = between_takeovers(start, MS * late_millis, starved);
            assert!(apart >= MS * 9, "{apart:?} apart, {starved:?} late by {late_millis} ms");
        }
    }
}

#[test]
fn no_takeover_in_a_larger_cluster_while_the_kernel_answers() {
    let mut network = SimulatedNetwork::with_nodes(8);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.nodes[owner].is_running = false;
    network.nodes[owner].kernel_answers = true;
    network.run(Duration::from_millis(480));
    assert!(network.owners().is_empty(), "not all of them ask, and those who do not wait");
    network.nodes[owner].kernel_answers = false;
    assert!(millis_until_takeover(&mut network, owner) <= 100);
}

#[test]
fn answers_long_after_the_fence_are_ignored() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_running = false;
    network.nodes[owner].kernel_answers = true;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    assert!((1_400..=1_650).contains(&elapsed_millis), "{elapsed_millis} ms");
}

#[test]
fn shutdown_hands_groups_over_if_a_member_would_not_wait_for_the_restart() {
    let (mut network, owner) = three_nodes_with_owner();
    network.old_version = Some((owner + 1) % 3);
    network.run(SECOND * 2);
    network.set_desired(owner, |wanted| wanted.shutting_down = true);
    let mut without = 0;
    for _ in 0..300 {
        network.run(MS);
        without += u32::from(network.owners().is_empty());
    }
    assert_eq!(without, 0, "there was always an owner");
    let next = network.owner();
    assert_ne!(next, owner);
    let cause = &network.nodes[next].election.ownership().groups[&default_group_id()].reason;
    assert_eq!(
        *cause,
        TakeoverReason::HandedOver(network.nodes[owner].election.settings.sender.node.clone())
    );
    assert_eq!(network.nodes[owner].election.ownership().shutdown, ShutdownProgress::Released);
}

#[test]
fn the_last_node_releases_its_groups_at_shutdown() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |wanted| wanted.is_single_node = true);
    network.run(SECOND * 2);
    network.set_desired(0, |wanted| {
        (wanted.shutting_down, wanted.health.services) = (true, NodeHealth::EXCLUDED);
    });
    network.run(MS * 200);
    assert!(network.owners().is_empty());
    assert_eq!(network.nodes[0].election.ownership().shutdown, ShutdownProgress::Released);
    assert!(
        network.nodes[0].events.iter().any(|it| matches!(
            it,
            ElectionEvent::Released { reason: ReleaseReason::ShutDown, .. }
        ))
    );
}

#[test]
fn an_excluded_node_hands_its_groups_over_and_gets_none_while_there_is_another() {
    let (mut network, owner) = three_nodes_with_owner();
    network.set_desired(owner, |wanted| wanted.health.services = NodeHealth::EXCLUDED);
    network.run(SECOND);
    assert_ne!(network.owner(), owner);
}

#[test]
fn shutdown_without_carrier_does_not_wait() {
    let (mut network, owner) = three_nodes_with_owner();
    let now = network.now;
    network.nodes[owner]
        .election
        .handle_input(now, Input::InterfaceChanged(InterfaceState::default()));
    network.set_desired(owner, |wanted| wanted.shutting_down = true);
    network.run(MS * 10);
    assert_eq!(network.nodes[owner].election.ownership().shutdown, ShutdownProgress::Released);
}

#[test]
fn if_all_nodes_are_excluded_the_address_stays() {
    let (mut network, owner) = three_nodes_with_owner();
    for number in 0..3 {
        network.set_desired(number, |wanted| wanted.health.services = NodeHealth::EXCLUDED);
    }
    network.run(SECOND * 10);
    // The first node may have handed it over once, before the others were excluded.
    let settled = network.owner();
    network.run(SECOND * 30);
    assert_eq!(network.owner(), settled);
    let _ = owner;
}

#[test]
fn a_restarted_owner_takes_its_group_back_if_no_other_node_did() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |wanted| wanted.is_single_node = true);
    network.run(SECOND * 2);
    network.nodes[0].is_running = false;
    network.run(MS * 300);
    network.restart(0);
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0]);
}

#[test]
fn an_address_used_by_an_unknown_host_is_reported_and_not_installed() {
    let mut network = SimulatedNetwork::with_nodes(3);
    // A host without kube-vip that has the address.
    network.nodes[2].is_running = false;
    network.nodes[2].kernel_answers = true;
    network.nodes[2].installed_vips.insert("192.0.2.7".parse().unwrap());
    network.run(SECOND * 3);
    let owner = network.owner();
    assert!(network.nodes[owner].election.ownership().groups[&default_group_id()].vips.is_empty());
    assert!(
        network.nodes[owner]
            .events
            .iter()
            .any(|it| matches!(it, ElectionEvent::AddressConflict { .. }))
    );
    network.nodes[2].kernel_answers = false;
    network.run(SECOND * 6);
    assert_eq!(network.nodes[owner].election.ownership().groups[&default_group_id()].vips.len(), 1);
}

#[test]
fn the_hardware_address_of_a_lease_is_no_conflict_and_one_announcement_no_confirmed_one() {
    let mut network = SimulatedNetwork::with_nodes(2);
    network.run(SECOND * 3);
    let (owner, now, vip) = (network.owner(), network.now, "192.0.2.7".parse::<Vip>().unwrap());
    let election = &mut network.nodes[owner].election;
    let [lease, other] = [0x12, 0x22].map(|octet| MacAddress::new([octet; 6]));
    election.interface.leased.insert((vip, lease));
    let mut outputs = Vec::new();
    for mac in [lease, other] {
        outputs.extend(
            election
                .handle_input(now, Input::NeighborReceived { ip: vip.ip(), mac, gratuitous: true }),
        );
        outputs.extend(election.handle_timeout(now));
    }
    outputs.retain(|it| matches!(it, Output::Report(_)));
    assert_eq!(
        outputs,
        [Output::Report(ElectionEvent::AddressConflict {
            ip: vip.ip(),
            mac: other,
            is_confirmed: false
        })]
    );
}

#[test]
fn an_address_is_installed_although_a_node_without_kube_vip_answers_for_it() {
    let mut network = SimulatedNetwork::with_nodes(3);
    // kube-proxy in mode ipvs without strictARP: the address of the Service is on every node.
    network.make_plain_host(2, &["192.0.2.12", "192.0.2.7"]);
    network.run(SECOND * 4);
    let owner = &network.nodes[network.owner()];
    assert_eq!(owner.election.ownership().groups[&default_group_id()].vips.len(), 1);
    let has_conflict =
        owner.events.iter().any(|it| matches!(it, ElectionEvent::AddressConflict { .. }));
    assert!(!has_conflict, "{:?}", owner.events);
}

#[test]
fn an_unknown_host_that_turns_out_to_be_a_member_is_probed_again_soon() {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.nodes[2].is_running = false;
    network.nodes[2].kernel_answers = true;
    network.nodes[2].installed_vips.insert("192.0.2.7".parse().unwrap());
    network.run(SECOND * 2);
    let owner = network.owner();
    assert!(network.nodes[owner].election.ownership().groups[&default_group_id()].vips.is_empty());
    network.restart(2);
    network.run(SECOND / 2);
    assert_eq!(network.nodes[owner].election.ownership().groups[&default_group_id()].vips.len(), 1);
}

#[test]
fn an_isolated_node_takes_nothing_over_when_it_is_connected_again() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    let now = network.now;
    let holder = GroupHolder::HelloNode { node: NodeName(format!("n{owner}")), epoch: Epoch(1) };
    let record = RecordedOwner { holder, expires_at: now + SECOND * 5 };
    let recorded_owners = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
    network.nodes[other].election.handle_input(now, Input::LeasesChanged(recorded_owners));
    network.nodes[other].is_plugged = false;
    network.run(SECOND / 2);
    let (now, mac) = (network.now, network.nodes[(owner + 2) % 3].mac);
    network.nodes[other].is_plugged = true;
    network.nodes[other].election.handle_input(now, Input::FrameReceived(mac));
    network.run(SECOND);
    assert_eq!(network.owner(), owner);
    assert!(
        network.nodes[other].events.iter().all(|it| !matches!(it, ElectionEvent::TakenOver { .. }))
    );
}
