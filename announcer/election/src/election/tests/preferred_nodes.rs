//! Groups with preferred nodes.

use super::network::{SimulatedNetwork, default_group_id};
use super::{SECOND, three_nodes_with_owner};
use crate::model::vip_groups::TakeoverReason;
use std::sync::Arc;
use types::kubernetes::{NodeHealth, NodeName};

/// Lets the node `viewer` see `preferred` as the only preferred node.
fn prefer_on(network: &mut SimulatedNetwork, viewer: usize, preferred: usize) {
    network.set_desired(viewer, |desired| {
        for group in Arc::make_mut(&mut desired.groups).values_mut() {
            Arc::make_mut(group).preferred_nodes =
                Arc::new([NodeName(format!("n{preferred}"))].into());
        }
    });
}

fn prefer(network: &mut SimulatedNetwork, preferred: usize) {
    for viewer in 0..network.nodes.len() {
        prefer_on(network, viewer, preferred);
    }
}

#[test]
fn preferred_node_is_first_to_replace_a_lost_owner() {
    for distance in [1, 2] {
        let (mut network, owner) = three_nodes_with_owner();
        let preferred = (owner + distance) % 3;
        prefer(&mut network, preferred);
        network.run(SECOND);
        network.nodes[owner].is_running = false;
        network.run(SECOND);
        assert_eq!(network.owner(), preferred);
    }
}

#[test]
fn preferred_node_gets_the_group_by_handover_after_a_stable_minute() {
    let (mut network, owner) = three_nodes_with_owner();
    let preferred = (owner + 1) % 3;
    prefer(&mut network, preferred);
    network.run(SECOND * 10);
    network.set_desired(preferred, |desired| desired.health.services = NodeHealth::FAILING);
    network.run(SECOND);
    network.set_desired(preferred, |desired| desired.health.services = NodeHealth::HEALTHY);
    network.run(SECOND * 59);
    assert_eq!(network.owner(), owner, "the minute begins anew after a fault");
    network.run(SECOND * 2);
    assert_eq!(network.owner(), preferred);
    let owned = &network.nodes[preferred].election.ownership().groups[&default_group_id()];
    assert_eq!(owned.reason, TakeoverReason::HandedOver(NodeName(format!("n{owner}"))));
}

#[test]
fn cordoned_node_hands_over_although_it_is_preferred() {
    let (mut network, owner) = three_nodes_with_owner();
    prefer(&mut network, owner);
    network.set_desired(owner, |desired| desired.health.services = NodeHealth::EXCLUDED);
    network.run(SECOND);
    assert_ne!(network.owner(), owner);
}

#[test]
fn nodes_that_prefer_each_other_keep_the_group_for_a_minute_each() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    prefer_on(&mut network, owner, other);
    prefer_on(&mut network, other, owner);
    network.run(SECOND * 61);
    for _ in 0..58 {
        assert_eq!(network.owner(), other);
        network.run(SECOND);
    }
}

/// As on a node that lacks the pool or its interface.
fn remove_groups(network: &mut SimulatedNetwork, number: usize) {
    network.set_desired(number, |desired| desired.groups = Arc::default());
}

#[test]
fn preferred_node_without_the_group_is_passed_over() {
    let (mut network, owner) = three_nodes_with_owner();
    let preferred = (owner + 1) % 3;
    prefer(&mut network, preferred);
    remove_groups(&mut network, preferred);
    network.nodes[owner].is_running = false;
    network.run(SECOND / 2);
    assert_eq!(network.owner(), (owner + 2) % 3);
}

#[test]
fn preferred_node_that_does_not_accept_is_asked_again_after_a_minute() {
    let (mut network, owner) = three_nodes_with_owner();
    let preferred = (owner + 1) % 3;
    prefer(&mut network, preferred);
    remove_groups(&mut network, preferred);
    network.run(SECOND * 61);
    let groups = Arc::clone(&network.nodes[owner].election.desired.groups);
    network.set_desired(preferred, |desired| desired.groups = groups);
    network.run(SECOND * 58);
    assert_eq!(network.owner(), owner);
    network.run(SECOND * 2);
    assert_eq!(network.owner(), preferred);
}
