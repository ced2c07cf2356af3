//! Nodes that put one address into different groups.

use super::network::{SimulatedNetwork, default_group_id};
use super::{SECOND, three_nodes_with_owner};
use crate::election::ElectionEvent;
use crate::model::hello::{GroupId, GroupName};
use crate::model::vip_groups::VipGroup;
use std::sync::Arc;

/// Lets one node give the address a group of its own, as `svc_election` does.
fn regroup(network: &mut SimulatedNetwork, number: usize) {
    network.set_desired(number, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        let default = Arc::make_mut(groups.get_mut(&default_group_id()).unwrap());
        let own = VipGroup { name: GroupName("vip:192.0.2.7".to_owned()), ..default.clone() };
        default.vips.clear();
        groups.insert(GroupId::from(&own.name), Arc::new(own));
    });
}

/// Returns the running nodes that have the address.
fn holders(network: &SimulatedNetwork) -> Vec<usize> {
    let running = (0..network.nodes.len()).filter(|number| network.nodes[*number].is_running);
    running.filter(|number| !network.nodes[*number].installed_vips.is_empty()).collect()
}

#[test]
fn address_stays_with_its_owner_until_that_removes_it() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    regroup(&mut network, other);
    network.run(SECOND * 5);
    let probes_before = network.probes;
    for _ in 0..100 {
        network.run(SECOND / 10);
        assert_eq!(holders(&network), [owner]);
    }
    assert!(network.probes - probes_before <= 60, "more than six probes a second");

    // A conflict would remove the address from the status of its Service.
    let events = &network.nodes[other].events;
    assert!(!events.iter().any(|event| matches!(event, ElectionEvent::AddressConflict { .. })));
    assert!(events.iter().any(|event| matches!(event, ElectionEvent::AddressInOtherGroup { .. })));

    // The owner sees the edit first.
    network.set_desired(owner, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        Arc::make_mut(groups.get_mut(&default_group_id()).unwrap()).vips.clear();
    });
    network.run(SECOND);
    assert_eq!(holders(&network), [other]);
}

#[test]
fn successor_gives_up_an_address_that_the_lost_owner_had_left_to_a_rival() {
    let (mut network, owner) = three_nodes_with_owner();
    let (first, second) = ((owner + 1) % 3, (owner + 2) % 3);
    regroup(&mut network, first);
    network.run(SECOND);
    regroup(&mut network, second);
    network.run(SECOND * 3);
    network.nodes[first].is_running = false;
    network.run(SECOND * 3);
    assert_eq!(network.nodes[second].election.ownership().groups.len(), 1);
    assert_eq!(holders(&network), [owner]);
}
