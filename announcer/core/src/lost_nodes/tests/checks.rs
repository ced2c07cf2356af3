//! What handshakes with the pod on n3 change.

use super::*;
use crate::lost_nodes::checks::Cause;

const BOTH: [ServicePort; 2] = [HTTP, DNS];

/// Returns a simulation in which n3 answers pings again after ten seconds, without its pod.
fn after_boot() -> Simulation {
    let mut simulation = Simulation::after_loss(web());
    simulation.run(10_000);
    simulation.suspect(3, Suspicion::Returned);
    simulation
}

#[test]
fn pod_of_a_booted_node_is_avoided_until_it_accepts() {
    let mut simulation = after_boot();
    for answer in [Handshake::Unanswered, Handshake::Refused] {
        simulation.answer(3, answer);
        assert!(simulation.run(10_000).iter().all(|avoided| avoided.rules.len() == 2));
    }
    simulation.answer(3, Handshake::Accepted);
    assert_eq!(simulation.ports_after(300), []);
    simulation.handshakes.clear();
    simulation.run(10_000);
    assert_eq!(simulation.handshakes, []);
}

#[test]
fn pod_behind_a_network_policy_is_avoided_until_its_slice_changes_and_keeps_its_flows() {
    let mut simulation = after_boot();
    let avoided = simulation.run(10_000).pop().unwrap();
    assert_eq!(avoided.nodes[&name(3)], Cause::NotYetAnswered);
    assert!(avoided.abandoned.is_empty());
    simulation.update_slice(slice(2, true));
    assert_eq!(simulation.ports_after(1_000), BOTH);
    simulation.update_slice(slice(3, false));
    simulation.update_slice(slice(3, true));
    assert_eq!(simulation.ports_after(0), []);
}

#[test]
fn reset_is_an_answer_where_no_pod_listens_on_tcp() {
    let mut simulation = Simulation::with_pods(web());
    simulation.answer(1, Handshake::Refused);
    simulation.lose(3);
    simulation.run(10_000);
    simulation.suspect(3, Suspicion::Returned);
    simulation.answer(3, Handshake::Refused);
    assert_eq!(simulation.ports_after(300), []);
}

#[test]
fn restart_of_kube_vip_avoids_nothing() {
    let (accepted, refused) = (Handshake::Accepted, Handshake::Refused);
    let dropped = Handshake::Unanswered;
    for (here, there) in [(accepted, accepted), (accepted, dropped), (refused, refused)] {
        let mut simulation = Simulation::with_pods(web());
        simulation.answer(1, here);
        simulation.answer(3, there);
        simulation.suspect(3, Suspicion::ProcessStopped);
        assert!(simulation.run(30_000).iter().all(|avoided| avoided.rules.is_empty()));
        simulation.suspect(3, Suspicion::Recovered);
        simulation.handshakes.clear();
        simulation.run(10_000);
        assert_eq!(simulation.handshakes, []);
    }
}

#[test]
fn pod_that_ends_with_kube_vip_is_avoided_within_a_second_until_it_is_back() {
    for (delay, answer) in
        [(0, Handshake::Refused), (500, Handshake::Refused), (500, Handshake::Unanswered)]
    {
        let mut simulation = Simulation::with_pods(web());
        simulation.suspect(3, Suspicion::ProcessStopped);
        simulation.run(delay);
        simulation.answer(3, answer);
        assert_eq!(simulation.ports_after(600), BOTH, "{delay} {answer:?}");
        simulation.suspect(3, Suspicion::Recovered);
        assert_eq!(simulation.ports_after(5_000), BOTH);
        simulation.answer(3, Handshake::Accepted);
        assert_eq!(simulation.ports_after(300), []);
    }
}

#[test]
fn one_lost_handshake_avoids_nothing() {
    let mut simulation = Simulation::with_pods(web());
    simulation.suspect(3, Suspicion::ProcessStopped);
    for answer in [Handshake::Accepted, Handshake::Unanswered].repeat(10) {
        simulation.answer(3, answer);
        assert_eq!(simulation.ports_after(250), []);
    }
}

#[test]
fn pod_that_answers_while_its_node_is_silent_is_judged_by_handshakes_from_then_on() {
    let mut simulation = Simulation::with_pods(web());
    simulation.suspect(3, Suspicion::Silent { since: simulation.now });
    assert_eq!(simulation.ports_after(100), []);
    for _ in 0..10 {
        simulation.suspect(3, Suspicion::Recovered);
        simulation.run(1_000);
        simulation.suspect(3, Suspicion::Silent { since: simulation.now });
        assert_eq!(simulation.ports_after(0), []);
    }
    simulation.run(500);
    simulation.answer(3, Handshake::Unanswered);
    assert_eq!(simulation.ports_after(1_500), BOTH);
    simulation.answer(3, Handshake::Accepted);
    assert_eq!(simulation.ports_after(1_100), []);
}

#[test]
fn silence_that_kubernetes_contradicts_for_90_s_counts_only_where_clients_would_fail() {
    let mut simulation = Simulation::after_loss(web());
    assert_eq!(simulation.ports_after(200_000), BOTH, "without an API server");
    simulation.checks.confirm_view(simulation.now);
    assert_eq!(simulation.ports_after(0), [HTTP]);
    simulation.answer(3, Handshake::Accepted);
    assert_eq!(simulation.ports_after(21_000), []);
}

#[test]
fn silent_node_gets_one_handshake_for_each_endpoint_in_90_s() {
    let mut simulation = Simulation::after_loss(web());
    simulation.run(89_000);
    simulation.handshakes.retain(|target| target.ip() == pod(3, 0).ip());
    assert_eq!(simulation.handshakes, [pod(3, 53), pod(3, 8_003)]);
}

#[test]
fn rounds_are_bounded_and_a_large_namespace_does_not_delay_another() {
    let mut simulation = Simulation::with_pods(web());
    let mut large = Service { key: ObjectKey::new("large", "web"), ..web() };
    large.loadbalancer_ips = Some("192.0.2.8".to_owned());
    large.ingress[0].ip = [192, 0, 2, 8].into();
    let mut many =
        EndpointSlice { key: large.key.clone(), service: large.key.clone(), ..slice(3, true) };
    many.addresses.entries = (0..=255).map(|host| ([10, 1, 0, host].into(), true, 0)).collect();
    simulation.apply(Event::Cluster(ClusterEvent::ServiceUpdated(large)));
    simulation.update_slice(many);
    simulation.suspect(3, Suspicion::ProcessStopped);
    simulation.run(250);
    assert!(simulation.handshakes.contains(&pod(3, 8_003)));
    assert!((80..90).contains(&simulation.handshakes.len()), "{}", simulation.handshakes.len());
}
