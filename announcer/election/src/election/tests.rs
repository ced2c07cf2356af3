//! Rules of the election, one by one, on a perfect network.

mod access;
mod control_plane;
mod former_owner;
mod large_segments;
mod lost_hellos;
mod network;
mod other_clusters;
mod peer_vips;
mod preferred_nodes;
mod process_pairs;
mod regrouping;
mod report;
mod restart;
mod rivals;
mod routed_groups;
mod split;

use super::{ElectionEvent, Input, InstalledGroups, InterfaceState, ReleaseReason};
use crate::election::Output;
use crate::election::ranking::rendezvous_hash;
use crate::election::tests::network::{MS, SimulatedNetwork, default_group_id};
use crate::model::hello::{Epoch, GroupId};
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use crate::model::vip_groups::{EligibleNodes, ShutdownProgress, TakeoverReason, VipGroup};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeHealth, NodeName};
use types::state_machine::StateMachine;

const SECOND: Duration = Duration::from_secs(1);
/// From the last answer of a kernel to the end of the next round, which the ARP budget allows four times a second.
const ROUND_OF_PROBES_MILLIS: u32 = 250 + 30;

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
fn unowned_group_gets_one_owner() {
    let (network, owner) = three_nodes_with_owner();
    let owned = &network.nodes[owner].election.ownership().groups[&default_group_id()];
    assert_eq!(owned.reason, TakeoverReason::Unowned);
    assert_eq!(owned.vips.len(), 1, "nobody answered for the address");
}

#[test]
fn single_node_takes_over_at_once() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |desired| desired.is_single_node = true);
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0]);
}

/// A fence that is installed again after a flush of the firewall is closed until the next hello.
#[test]
fn single_node_sends_hellos_at_the_configured_interval() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |desired| desired.is_single_node = true);
    network.run(SECOND * 10);
    assert_eq!(network.nodes[0].election.current_interval(), MS * 50);
}

#[test]
fn last_node_of_a_subnet_yields_only_to_a_lease_holder_that_may_have_the_group() {
    let only_us =
        EligibleNodes::Only(Arc::new([(NodeName("n0".to_owned()), NodeHealth::HEALTHY)].into()));
    for (nodes, owners) in [(only_us, 1), (EligibleNodes::All, 0)] {
        let mut network = SimulatedNetwork::with_nodes(1);
        network.set_desired(0, |desired| {
            // There is no router here that could be its witness.
            desired.is_single_node = true;
            let group = Arc::make_mut(&mut desired.groups).get_mut(&default_group_id()).unwrap();
            Arc::make_mut(group).nodes = nodes;
        });
        network.run(SECOND * 2);
        let now = network.now;
        let holder = GroupHolder::HelloNode { node: NodeName("far".to_owned()), epoch: Epoch(9) };
        let record = RecordedOwner { holder, expires_at: now + SECOND * 5 };
        let records = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
        network.nodes[0].election.handle_input(now, Input::LeasesChanged(records));
        network.run(SECOND);
        assert_eq!(network.owners().len(), owners);
    }
}

#[test]
fn owner_stays_without_faults() {
    let (mut network, owner) = three_nodes_with_owner();
    let epoch = network.nodes[owner].election.ownership().groups[&default_group_id()].epoch;
    network.run(SECOND * 30);
    assert_eq!(network.owner(), owner);
    assert_eq!(network.nodes[owner].election.ownership().groups[&default_group_id()].epoch, epoch);
}

#[test]
fn idle_process_is_not_considered_delayed() {
    let mut network = SimulatedNetwork::with_nodes(3);
    for _ in 0..5_000 {
        network.run(MS);
        assert!(network.nodes.iter().all(|node| !node.election.is_catching_up(network.now)));
    }
}

#[test]
fn delayed_process_catches_up_before_it_acts() {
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
fn pulled_cable_moves_group_within_three_intervals_and_a_turn() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    assert!((90..=172).contains(&elapsed_millis), "{elapsed_millis} ms");
    assert!(network.nodes.iter().any(|node| {
        node.events.iter().any(|event| matches!(event, ElectionEvent::TakenOver { owner_silence: after, .. } if !after.is_zero()))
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
fn plain_host_is_witness_for_two_nodes() {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.make_plain_host(2, &["192.0.2.12"]);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    assert!((90..=172).contains(&elapsed_millis), "{elapsed_millis} ms");
}

#[test]
fn fourth_rank_takes_over_if_lower_ranks_are_lost_too() {
    for nodes in [5, 8, 12] {
        let mut network = SimulatedNetwork::with_nodes(nodes);
        network.run(SECOND * 2);
        let owner = network.owner();
        let mut others: Vec<usize> =
            (0..network.nodes.len()).filter(|node| *node != owner).collect();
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
fn false_takeover_raises_timeout_of_other_members() {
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
    // The patient node misses the owner, too, after half of its timeout (E16).
    network.run(MS * 360);
    assert_eq!(network.owners().len(), 2, "the third node has taken over");
    network.nodes[owner].is_plugged = true;
    network.run(MS * 60);
    // As an owner again, and after the lost hellos are forgotten.
    for other in (0..3).filter(|node| *node != owner) {
        network.set_desired(other, |desired| desired.health.services = NodeHealth::EXCLUDED);
    }
    network.run(SECOND * 10);
    assert_eq!(network.owner(), owner);
    assert_eq!(timeout(&network), MS * 1_200);
}

#[test]
fn returning_owner_releases_for_good() {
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
fn answering_kernel_prevents_takeover() {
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
fn unfenced_owner_is_replaced_after_its_addresses_expire() {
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
        assert!(millis_until_takeover(&mut network, owner) <= ROUND_OF_PROBES_MILLIS);
    }
}

#[test]
fn second_rank_waits_for_the_first() {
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
        let taken = network.owners().iter().filter(|node| **node != owner).count();
        if taken > 0 {
            let first = *first_takeover.get_or_insert(network.now);
            if taken == 2 || network.now >= first + SECOND {
                return network.now.since(first);
            }
        }
    }
}

#[test]
fn late_node_stays_out_of_the_next_turn() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    let elapsed_millis = millis_until_takeover(&mut network, owner);
    let first = network.owners().into_iter().find(|node| *node != owner).unwrap();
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
fn answering_kernel_prevents_takeover_by_high_ranks() {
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
fn shutdown_hands_over_what_cannot_be_left_to_the_kernel() {
    let (mut network, owner) = three_nodes_with_owner();
    network.is_unfenced = true;
    network.run(SECOND * 2);
    network.set_desired(owner, |desired| desired.shutting_down = true);
    let mut without = 0;
    for _ in 0..300 {
        network.run(MS);
        without += u32::from(network.owners().is_empty());
    }
    assert_eq!(without, 0, "there was always an owner");
    let next = network.owner();
    assert_ne!(next, owner);
    let reason = &network.nodes[next].election.ownership().groups[&default_group_id()].reason;
    assert_eq!(
        *reason,
        TakeoverReason::HandedOver(network.nodes[owner].election.options.sender.node.clone())
    );
    assert_eq!(network.nodes[owner].election.ownership().shutdown, ShutdownProgress::Released);
}

#[test]
fn last_node_that_cannot_serve_releases_its_groups_at_shutdown() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |desired| desired.is_single_node = true);
    network.run(SECOND * 2);
    network.set_desired(0, |desired| {
        (desired.shutting_down, desired.health.services) = (true, NodeHealth::FAILING);
    });
    network.run(MS * 200);
    assert!(network.owners().is_empty());
    assert_eq!(network.nodes[0].election.ownership().shutdown, ShutdownProgress::Released);
    assert!(network.nodes[0].events.iter().any(|event| matches!(
        event,
        ElectionEvent::Released { reason: ReleaseReason::ShutDown, .. }
    )));
}

#[test]
fn excluded_node_hands_over_its_groups() {
    let (mut network, owner) = three_nodes_with_owner();
    network.set_desired(owner, |desired| desired.health.services = NodeHealth::EXCLUDED);
    network.run(SECOND);
    assert_ne!(network.owner(), owner);
}

#[test]
fn owner_waits_longer_for_a_paused_successor_with_slow_hellos() {
    for (interval_millis, wait_millis) in [(20, 100), (50, 100), (150, 300), (400, 500)] {
        let mut network = SimulatedNetwork::with_nodes(3);
        for node in &mut network.nodes {
            node.election.options.interval = MS * interval_millis;
        }
        network.run(SECOND * 5);
        let owner = network.owner();
        network.installs_paused_until = network.now + SECOND * 5;
        network.set_desired(owner, |desired| desired.health.services = NodeHealth::EXCLUDED);
        millis_until_takeover(&mut network, owner);
        network.run(MS * (wait_millis - 10));
        assert_eq!(network.owners().len(), 2, "interval {interval_millis} ms");
        network.run(MS * 20);
        assert_ne!(network.owner(), owner, "interval {interval_millis} ms");
    }
}

#[test]
fn shutdown_without_carrier_does_not_wait() {
    let (mut network, owner) = three_nodes_with_owner();
    let now = network.now;
    network.nodes[owner]
        .election
        .handle_input(now, Input::InterfaceChanged(InterfaceState::default()));
    network.set_desired(owner, |desired| desired.shutting_down = true);
    network.run(MS * 10);
    assert_eq!(network.nodes[owner].election.ownership().shutdown, ShutdownProgress::Released);
}

#[test]
fn group_stays_if_all_nodes_are_excluded() {
    let (mut network, _) = three_nodes_with_owner();
    for number in 0..3 {
        network.set_desired(number, |desired| desired.health.services = NodeHealth::EXCLUDED);
    }
    network.run(SECOND * 10);
    // The first node may have handed it over once, before the others were excluded.
    let settled = network.owner();
    network.run(SECOND * 30);
    assert_eq!(network.owner(), settled);
}

#[test]
fn restarted_single_node_takes_its_group_back() {
    let mut network = SimulatedNetwork::with_nodes(1);
    network.set_desired(0, |desired| desired.is_single_node = true);
    network.run(SECOND * 2);
    network.nodes[0].is_running = false;
    network.run(MS * 300);
    network.restart(0);
    network.run(SECOND * 2);
    assert_eq!(network.owners(), [0]);
}

#[test]
fn address_in_use_is_reported_and_not_installed() {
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
            .any(|event| matches!(event, ElectionEvent::AddressConflict { .. }))
    );
    network.nodes[2].kernel_answers = false;
    network.run(SECOND * 6);
    assert_eq!(network.nodes[owner].election.ownership().groups[&default_group_id()].vips.len(), 1);
}

#[test]
fn free_addresses_wait_ten_seconds_at_most_for_the_probes_of_others() {
    let (mut network, owner) = three_nodes_with_owner();
    network.set_desired(owner, |desired| {
        let group = Arc::make_mut(&mut desired.groups).get_mut(&default_group_id()).unwrap();
        let new = (1..=20_000).map(|number| Ipv4Addr::from_bits(0x0a00_0000 + number));
        Arc::make_mut(group).vips.extend(new.map(|ip| Vip::new(ip.into()).unwrap()));
    });
    let mut owned_after = |seconds| {
        network.run(SECOND * seconds);
        network.nodes[owner].election.ownership().groups[&default_group_id()].vips.len()
    };
    assert_eq!(owned_after(9), 1);
    assert!((10_000..20_000).contains(&owned_after(2)));
    assert_eq!(owned_after(9), 20_001);
}

#[test]
fn address_that_moves_to_another_owned_group_while_it_is_probed_is_installed() {
    let mut network = SimulatedNetwork::with_nodes(1);
    let (other, moving) = (GroupId(1), "192.0.2.9".parse::<Vip>().unwrap());
    let place_in = |network: &mut SimulatedNetwork, wanted: Option<GroupId>| {
        network.set_desired(0, |desired| {
            let mut group = VipGroup::clone(&desired.groups[&default_group_id()]);
            for (id, own) in [(default_group_id(), "192.0.2.7"), (other, "192.0.2.8")] {
                group.vips = [own.parse().unwrap()].into();
                group.vips.extend((wanted == Some(id)).then_some(moving));
                Arc::make_mut(&mut desired.groups).insert(id, Arc::new(group.clone()));
            }
        });
    };
    place_in(&mut network, None);
    network.run(SECOND * 3);
    place_in(&mut network, Some(other));
    network.run(MS * 5);
    place_in(&mut network, Some(default_group_id()));
    network.run(SECOND);
    let owned = &network.nodes[0].election.ownership().groups;
    assert_eq!(
        [default_group_id(), other].map(|id| owned[&id].vips.contains(&moving)),
        [true, false]
    );
}

#[test]
fn announcement_is_an_unconfirmed_conflict_unless_from_a_dhcp_mac() {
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
    outputs.retain(|output| matches!(output, Output::Report(_)));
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
fn answer_of_a_plain_node_is_no_conflict() {
    let mut network = SimulatedNetwork::with_nodes(3);
    // kube-proxy in mode ipvs without strictARP: the address of the Service is on every node.
    network.make_plain_host(2, &["192.0.2.12", "192.0.2.7"]);
    network.run(SECOND * 4);
    let owner = &network.nodes[network.owner()];
    assert_eq!(owner.election.ownership().groups[&default_group_id()].vips.len(), 1);
    let has_conflict =
        owner.events.iter().any(|event| matches!(event, ElectionEvent::AddressConflict { .. }));
    assert!(!has_conflict, "{:?}", owner.events);
}

#[test]
fn host_that_becomes_a_member_is_probed_again_soon() {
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
fn reconnected_node_takes_nothing_over() {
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
        network.nodes[other]
            .events
            .iter()
            .all(|event| !matches!(event, ElectionEvent::TakenOver { .. }))
    );
}
