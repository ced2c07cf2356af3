//! An edit puts an address into another group.

use super::network::{MS, SimulatedNetwork, default_group_id};
use super::{SECOND, three_nodes_with_owner};
use crate::election::Input;
use crate::model::arp_budget::{ArpBudget, MIN_CAP};
use crate::model::hello::{GroupId, GroupName};
use crate::model::vip_groups::{EligibleNodes, TakeoverReason, VipGroup};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName};
use types::state_machine::StateMachine;

fn pool_group_name() -> GroupName {
    GroupName("lease:kube-system/plndr-svcs-lock@pool:dmz".to_owned())
}

fn see_pool(network: &mut SimulatedNetwork, viewer: usize, nodes: EligibleNodes) {
    network.set_desired(viewer, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        let default = Arc::make_mut(groups.get_mut(&default_group_id()).unwrap());
        let pool = VipGroup { name: pool_group_name(), nodes, ..default.clone() };
        default.vips.clear();
        groups.insert(GroupId::from(&pool.name), Arc::new(pool));
    });
}

fn holders(network: &SimulatedNetwork) -> Vec<usize> {
    (0..3).filter(|number| !network.nodes[*number].installed_vips.is_empty()).collect()
}

#[test]
fn address_stays_on_an_owner_that_is_a_candidate_of_the_pool() {
    for delay in [Duration::ZERO, SECOND * 3] {
        let (mut network, owner) = three_nodes_with_owner();
        for distance in [1, 2] {
            see_pool(&mut network, (owner + distance) % 3, EligibleNodes::All);
        }
        network.run(delay);
        see_pool(&mut network, owner, EligibleNodes::All);
        for _ in 0..2_000 {
            network.run(MS);
            assert_eq!(holders(&network), [owner]);
        }
    }
}

#[test]
fn owner_that_is_no_candidate_of_the_pool_hands_the_address_over() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    let nodes = EligibleNodes::Only(Arc::new(
        [(NodeName(format!("n{other}")), NodeHealth::HEALTHY)].into(),
    ));
    see_pool(&mut network, other, nodes.clone());
    network.run(SECOND);
    see_pool(&mut network, owner, nodes);
    for _ in 0..1_000 {
        network.run(MS);
        assert!(!holders(&network).is_empty());
    }
    assert_eq!(holders(&network), [other]);
    let groups = &network.nodes[other].election.ownership().groups;
    let reason = &groups[&GroupId::from(&pool_group_name())].reason;
    assert_eq!(*reason, TakeoverReason::HandedOver(NodeName(format!("n{owner}"))));
}

/// Puts the address of the pool back into the default group.
fn see_no_pool(network: &mut SimulatedNetwork, viewer: usize) {
    network.set_desired(viewer, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        let pool = groups.remove(&GroupId::from(&pool_group_name())).unwrap();
        Arc::make_mut(groups.get_mut(&default_group_id()).unwrap()).vips.extend(&pool.vips);
    });
}

/// Returns three nodes, the owner of the default group, and another node that has the pool.
fn pool_on_another_node() -> (SimulatedNetwork, usize, usize) {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    let nodes = Arc::new([(NodeName(format!("n{other}")), NodeHealth::HEALTHY)].into());
    for viewer in 0..3 {
        see_pool(&mut network, viewer, EligibleNodes::Only(Arc::clone(&nodes)));
    }
    network.run(SECOND * 20);
    assert_eq!(holders(&network), [other]);
    (network, owner, other)
}

fn add_second_address(network: &mut SimulatedNetwork, viewer: usize) -> Vip {
    let vip = "192.0.2.8".parse().unwrap();
    network.set_desired(viewer, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        Arc::make_mut(groups.get_mut(&default_group_id()).unwrap()).vips.insert(vip);
    });
    network.run(SECOND);
    vip
}

#[test]
fn nodes_that_never_see_the_edit_leave_the_address_to_its_node() {
    let (mut network, owner) = three_nodes_with_owner();
    for viewer in 0..3 {
        see_pool(&mut network, viewer, EligibleNodes::All);
    }
    network.run(SECOND * 20);
    see_no_pool(&mut network, owner);
    for _ in 0..25_000 {
        network.run(MS);
        assert_eq!(holders(&network), [owner]);
    }
    let claims = network.nodes[owner].election.owned_groups();
    assert_eq!(claims, [default_group_id()].into());
}

#[test]
fn address_waits_15_seconds_for_the_owner_of_a_group_with_other_addresses() {
    let (mut network, owner, other) = pool_on_another_node();
    for viewer in 0..3 {
        add_second_address(&mut network, viewer);
    }
    let vips = network.nodes[other].installed_vips.clone();
    see_no_pool(&mut network, other);
    network.run(SECOND * 14);
    assert_eq!(network.nodes[other].installed_vips, vips);
    assert_eq!(network.nodes[other].election.take_given_vips(), vips);
    network.run(SECOND * 2);
    assert_eq!(network.nodes[other].installed_vips, BTreeSet::new());
    assert_eq!(network.owner(), owner);
}

#[test]
fn owner_that_loses_its_group_to_an_earlier_view_is_a_former_owner() {
    let (mut network, owner, other) = pool_on_another_node();
    let second = add_second_address(&mut network, owner);
    see_no_pool(&mut network, other);
    network.run(SECOND);
    assert_eq!(network.owner(), other);
    assert_eq!(network.nodes[owner].election.take_given_vips(), [second].into());
}

/// The same, and the default group has an address, too. So that of the pool has to move if it joins the default group.
fn pool_beside_a_default_group_in_use() -> (SimulatedNetwork, usize, usize) {
    let (mut network, owner, other) = pool_on_another_node();
    for viewer in 0..3 {
        add_second_address(&mut network, viewer);
    }
    (network, owner, other)
}

#[test]
fn probe_of_its_kernel_takes_no_address_from_a_node_that_has_seen_the_edit_first() {
    let (mut network, owner, other) = pool_beside_a_default_group_in_use();
    see_no_pool(&mut network, other);
    network.run(SECOND);
    let (ip, mac) = ([192, 0, 2, 7].into(), network.nodes[owner].mac);
    for is_unicast in [true, true, false] {
        let probe = Input::ProbeReceived { ip, mac, is_unicast };
        network.nodes[other].election.handle_input(network.now, probe);
        network.run(SECOND * 2);
        assert_eq!(holders(&network).contains(&other), is_unicast);
    }
}

#[test]
fn address_reaches_its_next_owner_behind_a_switch_that_answers_arp() {
    let (mut network, owner, other) = pool_beside_a_default_group_in_use();
    network.suppresses_arp = true;
    see_no_pool(&mut network, other);
    see_no_pool(&mut network, owner);
    network.run(SECOND);
    assert_eq!(holders(&network), [owner]);
}

#[test]
fn many_addresses_move_behind_such_a_switch_under_a_cap() {
    let (mut network, owner, other) = pool_beside_a_default_group_in_use();
    let more = (20..28).map(|host| format!("192.0.2.{host}").parse::<Vip>().unwrap());
    for viewer in 0..3 {
        network.set_desired(viewer, |desired| {
            let pool = Arc::make_mut(&mut desired.groups).get_mut(&(&pool_group_name()).into());
            Arc::make_mut(pool.unwrap()).vips.extend(more.clone());
        });
    }
    network.run(SECOND * 5);
    network.suppresses_arp = true;
    network.nodes[owner].election.share_budget(ArpBudget::new(Some(MIN_CAP)));
    see_no_pool(&mut network, other);
    see_no_pool(&mut network, owner);
    network.run(SECOND * 3);
    assert_eq!(network.nodes[other].installed_vips, BTreeSet::new());
}

#[test]
fn address_moves_behind_such_a_switch_while_its_next_owner_waits_for_a_restart() {
    let (mut network, owner, other) = pool_beside_a_default_group_in_use();
    network.suppresses_arp = true;
    see_no_pool(&mut network, other);
    see_no_pool(&mut network, owner);
    // As often as a node does while the process of a third one restarts.
    network.nodes[owner].election.request_hellos(network.now);
    network.run(SECOND / 2);
    assert_eq!(holders(&network), [owner]);
}
