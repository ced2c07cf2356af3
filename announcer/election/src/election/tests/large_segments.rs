//! What late owners and many requests cost on a large segment. The simulation `overload` adds the CPU time of each frame.

use crate::election::tests::network::{MS, SimulatedNetwork};
use crate::election::{Input, Output};
use crate::model::hello::HelloKind;
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::NodeName;
use types::state_machine::StateMachine;

const SECOND: Duration = Duration::from_secs(1);
const SMALL: u8 = 12;
const LARGE: u8 = 30;

fn settled(count: u8) -> SimulatedNetwork {
    let mut network = SimulatedNetwork::with_nodes(count);
    network.run(SECOND * 2);
    network
}

/// Returns how many hellos all nodes have sent since the last call.
fn take_hello_count(network: &mut SimulatedNetwork) -> usize {
    network.nodes.iter_mut().map(|node| std::mem::take(&mut node.hellos)).sum()
}

/// Lets the owner's process stand still for `pause`, and then run for a moment.
fn delay_owner(network: &mut SimulatedNetwork, pause: Duration) {
    let owner = network.owner();
    network.nodes[owner].starved_until = network.now + pause;
    network.run(pause + MS * 10);
}

/// Returns whether a node that owns nothing tells the rest of its process that it hears the `owner`.
fn is_reported_as_heard(network: &SimulatedNetwork, owner: usize) -> bool {
    let other = &network.nodes[(owner + 1) % network.nodes.len()];
    other.election.heard_members().nodes.contains(&NodeName(format!("n{owner}")))
}

#[test]
fn owner_that_is_late_again_and_again_causes_no_hellos() {
    for is_routed in [false, true] {
        let mut network = SimulatedNetwork::with_nodes(LARGE);
        if is_routed {
            (0..network.nodes.len()).for_each(|number| network.set_routed(number));
        }
        network.run(SECOND * 2);
        let owner = network.owner();
        // The first delay is a reason to request hellos.
        delay_owner(&mut network, MS * 90);
        delay_owner(&mut network, MS * 90);
        take_hello_count(&mut network);
        network.run(SECOND * 3);
        let at_rest = take_hello_count(&mut network);

        for _ in 0..30 {
            delay_owner(&mut network, MS * 90);
        }
        let hellos = take_hello_count(&mut network);
        assert!(hellos <= at_rest, "{hellos} hellos, and {at_rest} at rest; routed: {is_routed}");
        assert_eq!(network.owner(), owner);
    }
}

#[test]
fn lost_owner_is_replaced_in_time_although_it_was_late_before() {
    for count in [3, SMALL, LARGE] {
        let mut network = settled(count);
        let owner = network.owner();
        delay_owner(&mut network, MS * 140);
        network.nodes[owner].is_plugged = false;
        network.nodes[owner].is_running = false;
        network.run(MS * 145);
        assert_ne!(network.owner(), owner, "{count} nodes");
    }
}

#[test]
fn owner_of_routes_that_was_just_late_is_asked_before_it_is_replaced() {
    let mut network = SimulatedNetwork::with_nodes(2);
    (0..2).for_each(|number| network.set_routed(number));
    network.run(SECOND * 2);
    let owner = network.owner();
    delay_owner(&mut network, MS * 90);
    let standby = &mut network.nodes[1 - owner].election;
    // The owner has just sent its late hello, and sends no other.
    let outputs = standby.handle_timeout(network.now + MS * 80);
    let is_request = |output: &Output| matches!(output, Output::SendHello { hello, to: Some(_) } if hello.kind == HelloKind::Solicit);
    assert!(outputs.iter().any(is_request), "{outputs:?}");
}

#[test]
fn requests_of_any_number_of_members_get_32_answers_at_a_time() {
    let mut network = settled(2);
    let now = network.now;
    let election = &mut network.nodes[0].election;
    election.request_hellos(now);
    let request = election.handle_timeout(now).into_iter().find_map(|output| match output {
        Output::SendHello { hello, .. } if hello.kind == HelloKind::Solicit => Some(hello),
        _ => None,
    });
    let mut hello = request.unwrap();
    for number in 0..200 {
        hello.sender.node = NodeName(format!("other{number}"));
        let mac = MacAddress::new([2, 0, 0, 0, 1, number]);
        election.handle_input(
            now + MS,
            Input::HelloReceived { hello: hello.clone(), mac, is_unicast: true },
        );
    }
    let outputs = election.handle_timeout(now + SECOND / 20 + MS);
    let unicasts = outputs.iter().filter(|it| matches!(it, Output::SendHello { to: Some(_), .. }));
    assert_eq!(unicasts.count(), 32);
}

#[test]
fn member_that_keeps_falling_silent_counts_as_heard_for_longer_on_a_large_segment() {
    for (count, stays_heard) in [(SMALL, false), (LARGE, true)] {
        let mut network = settled(count);
        let owner = network.owner();
        network.nodes[owner].starved_until = network.now + MS * 400;
        network.run(MS * 390);
        assert!(!is_reported_as_heard(&network, owner), "the first silence does not wait for 2 s");
        network.run(MS * 200);
        assert!(is_reported_as_heard(&network, owner));

        network.nodes[owner].is_running = false;
        network.run(SECOND);
        assert_eq!(is_reported_as_heard(&network, owner), stays_heard, "{count} nodes");
        network.run(SECOND + MS * 10);
        assert!(!is_reported_as_heard(&network, owner), "{count} nodes");
    }
}

#[test]
fn only_three_ranks_probe_an_owner_that_pauses_again() {
    let mut network = settled(SMALL);
    delay_owner(&mut network, MS * 140);
    network.probes = 0;
    delay_owner(&mut network, MS * 245);
    assert_eq!(network.probes, 3);
}
