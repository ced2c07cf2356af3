//! VIPs of peers outside a cluster (E50 to E52).

use super::SECOND;
use super::network::{MS, SimulatedNetwork, default_group_id};
use crate::model::hello::GroupId;
use crate::model::peer_vip::PeerVipState;
use types::kubernetes::{NodeHealth, Role};

const DOWN: NodeHealth = NodeHealth(3);

fn change(network: &mut SimulatedNetwork, peer: usize, change: impl FnOnce(&mut PeerVipState)) {
    network.set_desired(peer, |desired| {
        change(desired.peer_vips.entry(default_group_id()).or_default());
    });
}

/// Returns two peers whose checks may disagree for two seconds, and of these the owner and the other one.
fn two_peers() -> (SimulatedNetwork, usize, usize) {
    let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
    for peer in 0..2 {
        change(&mut network, peer, |vip| vip.handover_delay = SECOND * 2);
    }
    network.run(SECOND * 2);
    let owner = network.owner();
    (network, owner, 1 - owner)
}

#[test]
fn owner_stays_while_the_other_peer_is_healthier_only_for_moments() {
    let (mut network, owner, other) = two_peers();
    for _ in 0..3 {
        let healthy = NodeHealth::HEALTHY;
        for (peer, health) in [(owner, DOWN), (other, DOWN), (other, healthy), (owner, healthy)] {
            change(&mut network, peer, |vip| vip.health = health);
            network.run(MS * 1_500);
            assert_eq!(network.owners(), [owner]);
        }
    }
}

#[test]
fn owner_makes_way_for_a_peer_that_stays_healthier() {
    let (mut network, owner, other) = two_peers();
    change(&mut network, owner, |vip| vip.health = DOWN);
    network.run(MS * 2_300);
    assert_eq!(network.owners(), [other]);
}

#[test]
fn unhealthy_owner_in_a_cloud_stays_only_while_it_hears_a_peer() {
    let (mut network, owner, other) = two_peers();
    for peer in [owner, other] {
        change(&mut network, peer, |vip| (vip.health, vip.needs_member) = (DOWN, true));
    }
    network.run(SECOND * 5);
    assert_eq!(network.owners(), [owner]);
    network.nodes[other].is_running = false;
    network.run(SECOND * 5);
    assert!(network.owners().is_empty());
}

#[test]
fn preferred_peer_gets_the_group_after_it_was_healthy_for_the_delay() {
    let (mut network, owner, other) = two_peers();
    change(&mut network, owner, |vip| vip.preempt_delay = Some(SECOND * 5));
    change(&mut network, other, |vip| vip.is_preferred = true);
    for (health, seconds) in [(NodeHealth::HEALTHY, 4), (DOWN, 6), (NodeHealth::HEALTHY, 4)] {
        change(&mut network, other, |vip| vip.health = health);
        network.run(SECOND * seconds);
        assert_eq!(network.owners(), [owner]);
    }
    network.run(MS * 2_200);
    assert_eq!(network.owners(), [other]);
}

#[test]
fn group_stays_between_two_peers_that_both_are_preferred() {
    let (mut network, owner, _) = two_peers();
    for peer in 0..2 {
        change(&mut network, peer, |vip| (vip.is_preferred, vip.preempt_delay) = (true, Some(MS)));
    }
    for _ in 0..50 {
        network.run(MS * 100);
        assert_eq!(network.owners(), [owner]);
    }
}

#[test]
fn report_has_the_worst_health_of_a_peer() {
    let (mut network, owner, other) = two_peers();
    network.set_desired(other, |desired| {
        desired.peer_vips.entry(GroupId(7)).or_default().health = DOWN;
    });
    network.run(SECOND);
    let report = |peer: usize| network.nodes[peer].election.report(network.now);
    assert_eq!(report(other).health.control_plane, DOWN);
    assert_eq!(report(owner).members[0].health.control_plane, DOWN);
    assert_eq!(report(owner).health.control_plane, NodeHealth::HEALTHY);
}

#[test]
fn peer_whose_last_check_has_failed_declines_until_one_passes() {
    let (mut network, owner, other) = two_peers();
    change(&mut network, owner, |vip| vip.health = DOWN);
    change(&mut network, other, |vip| vip.is_failing = true);
    network.run(SECOND * 5);
    assert_eq!(network.owners(), [owner]);
    change(&mut network, other, |vip| vip.is_failing = false);
    network.run(MS * 1_200);
    assert_eq!(network.owners(), [other]);
}

#[test]
fn such_a_peer_takes_the_group_of_an_owner_that_shuts_down() {
    let (mut network, owner, other) = two_peers();
    change(&mut network, other, |vip| vip.is_failing = true);
    network.is_unfenced = true;
    network.run(SECOND);
    network.set_desired(owner, |desired| desired.shutting_down = true);
    network.run(MS * 20);
    assert!(network.owners().contains(&other));
}

#[test]
fn peer_whose_checks_fail_in_step_with_the_offers_gets_the_group() {
    // An offer is repeated after 1,050 ms, so without a limit every offer could meet a failed check.
    for phase in (0..1_050).step_by(150) {
        let (mut network, owner, other) = two_peers();
        change(&mut network, owner, |vip| vip.health = DOWN);
        network.run(MS * phase);
        for is_failing in [true, false].repeat(4) {
            change(&mut network, other, |vip| vip.is_failing = is_failing);
            network.run(MS * 525);
        }
        assert_eq!(network.owners(), [other], "first failure after {phase} ms");
    }
}

#[test]
fn peer_declines_again_after_its_checks_have_passed_for_some_seconds() {
    let (mut network, owner, other) = two_peers();
    for is_failing in [true, false] {
        change(&mut network, other, |vip| vip.is_failing = is_failing);
        network.run(MS * 500);
    }
    change(&mut network, owner, |vip| vip.health = DOWN);
    change(&mut network, other, |vip| vip.is_failing = true);
    network.run(SECOND * 5);
    assert_eq!(network.owners(), [owner]);
}

#[test]
fn declined_offer_lapses_when_the_hellos_of_the_owner_stop() {
    let (mut network, owner, other) = two_peers();
    change(&mut network, owner, |vip| vip.health = DOWN);
    change(&mut network, other, |vip| vip.is_failing = true);
    let is_offering = |network: &SimulatedNetwork| {
        let held = network.nodes[owner].election.held(default_group_id());
        held.is_some_and(|held| held.handover.is_some())
    };
    let deadline = network.now + SECOND * 5;
    while !is_offering(&network) {
        assert!(network.now < deadline, "the owner makes no offer");
        network.run(MS);
    }
    network.run(MS * 10);
    network.drops_owner_hellos = true;
    network.run(MS * 300);

    change(&mut network, other, |vip| vip.is_failing = false);
    network.run(MS * 20);

    assert_eq!(network.owners(), [owner]);
}
