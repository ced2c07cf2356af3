//! Nodes that have lost etcd, the API or their routers: one alone, or all.

use super::network::{MS, SimulatedNetwork, default_group_id};
use super::{SECOND, three_nodes_with_owner};
use crate::model::vip_groups::EligibleNodes;
use std::sync::Arc;
use types::kubernetes::{Access, NodeHealth, NodeName, Role};

fn set_access(network: &mut SimulatedNetwork, node: usize, access: Access) {
    network.set_desired(node, |desired| {
        desired.health.services_access = access;
        desired.health.control_plane_access = access;
    });
    network.run(MS * 300);
}

fn withdraws_routes(network: &SimulatedNetwork, node: usize) -> bool {
    !network.nodes[node].election.ownership().healthier_nodes.is_empty()
}

/// Tells `node` that the only endpoint is on the node `endpoint`.
fn show_endpoint(network: &mut SimulatedNetwork, node: usize, endpoint: usize) {
    network.set_desired(node, |desired| {
        let group = Arc::make_mut(&mut desired.groups).get_mut(&default_group_id()).unwrap();
        let nodes = [(NodeName(format!("n{endpoint}")), NodeHealth::HEALTHY)];
        Arc::make_mut(group).nodes = EligibleNodes::Only(Arc::new(nodes.into()));
    });
}

#[test]
fn owner_without_access_yields_only_to_a_node_that_confirms_its_own() {
    for role in [Role::Services, Role::ControlPlane] {
        let mut network = SimulatedNetwork::with_role(3, role, true);
        network.run(SECOND * 2);
        let owner = network.owner();
        set_access(&mut network, owner, Access::Lost);
        network.run(SECOND * 3);
        assert_eq!(network.owner(), owner, "the others are unsure, as between two checks");
        assert!(!withdraws_routes(&network, owner));
        let other = (owner + 1) % 3;
        set_access(&mut network, other, Access::Confirmed);
        assert_eq!(network.owner(), other);
        assert!(withdraws_routes(&network, owner));
    }
}

#[test]
fn shared_loss_moves_nothing_and_keeps_a_cordon() {
    let (mut network, owner) = three_nodes_with_owner();
    let cordoned = (owner + 1) % 3;
    network.set_desired(cordoned, |desired| desired.health.services = NodeHealth::EXCLUDED);
    for access in
        [Access::Confirmed, Access::Unsure, Access::Lost, Access::Unsure, Access::Confirmed]
    {
        for node in [owner, (owner + 2) % 3, cordoned] {
            set_access(&mut network, node, access);
            assert_eq!(network.owner(), owner);
            assert!(!withdraws_routes(&network, owner));
            assert!(withdraws_routes(&network, cordoned));
        }
    }
}

#[test]
fn failing_owner_hands_over_during_a_shared_loss() {
    let (mut network, owner) = three_nodes_with_owner();
    for node in 0..3 {
        set_access(&mut network, node, Access::Lost);
    }
    network.set_desired(owner, |desired| desired.health.services = NodeHealth::FAILING);
    network.run(SECOND);
    assert_ne!(network.owner(), owner);
}

#[test]
fn cordoned_node_with_access_takes_the_group_and_keeps_it() {
    let mut network = SimulatedNetwork::with_nodes(2);
    network.run(SECOND * 3);
    let owner = network.owner();
    let cordoned = 1 - owner;
    network.set_desired(cordoned, |desired| desired.health.services = NodeHealth::EXCLUDED);
    set_access(&mut network, owner, Access::Lost);
    for access in [Access::Confirmed, Access::Unsure] {
        set_access(&mut network, cordoned, access);
        network.run(SECOND * 3);
        assert_eq!(network.owner(), cordoned);
    }
}

#[test]
fn group_follows_an_endpoint_that_its_owner_does_not_know() {
    let (mut network, owner) = three_nodes_with_owner();
    for node in 0..3 {
        show_endpoint(&mut network, node, owner);
        set_access(&mut network, node, Access::Confirmed);
    }
    set_access(&mut network, owner, Access::Lost);
    network.run(SECOND * 3);
    assert_eq!(network.owner(), owner, "no other node has an endpoint");
    let endpoint = (owner + 1) % 3;
    for node in [endpoint, (owner + 2) % 3] {
        show_endpoint(&mut network, node, endpoint);
    }
    network.run(SECOND * 3);
    assert_eq!(network.owner(), endpoint);
}

fn lose_bgp_session(network: &mut SimulatedNetwork, node: usize) {
    network.set_desired(node, |desired| {
        desired.health.lacks_only_bgp = true;
        desired.health.services_access = Access::Lost;
    });
    network.run(MS * 300);
}

#[test]
fn lost_bgp_session_moves_only_a_routed_group() {
    for is_routed in [false, true] {
        let (mut network, owner) = three_nodes_with_owner();
        if is_routed {
            (0..3).for_each(|node| network.set_routed(node));
        }
        set_access(&mut network, (owner + 1) % 3, Access::Confirmed);
        lose_bgp_session(&mut network, owner);
        network.run(SECOND * 3);
        assert_eq!(network.owner() != owner, is_routed);
        assert!(!withdraws_routes(&network, owner), "routes without an owner stay");
    }
}

#[test]
fn cordoned_node_keeps_its_routes_while_no_other_has_a_session() {
    let (mut network, _) = three_nodes_with_owner();
    lose_bgp_session(&mut network, 1);
    lose_bgp_session(&mut network, 2);
    network.set_desired(0, |desired| desired.health.services = NodeHealth::EXCLUDED);
    set_access(&mut network, 0, Access::Confirmed);
    assert!(!withdraws_routes(&network, 0));
    set_access(&mut network, 1, Access::Unsure);
    assert!(withdraws_routes(&network, 0));
}

#[test]
fn node_without_bgp_session_takes_a_layer2_group_from_one_without_the_api() {
    let (mut network, owner) = three_nodes_with_owner();
    let other = (owner + 1) % 3;
    set_access(&mut network, owner, Access::Lost);
    lose_bgp_session(&mut network, other);
    assert_eq!(network.owner(), other);
}

#[test]
fn unresponsive_api_server_yields_to_a_node_without_access_only_if_it_has_none_either() {
    for (own_access, does_move) in [(Access::Lost, true), (Access::Unsure, false)] {
        let mut network = SimulatedNetwork::with_role(2, Role::ControlPlane, true);
        network.run(SECOND * 2);
        let owner = network.owner();
        set_access(&mut network, owner, own_access);
        set_access(&mut network, 1 - owner, Access::Lost);
        network
            .set_desired(owner, |desired| desired.health.control_plane = NodeHealth::UNRESPONSIVE);
        network.run(MS * 300);
        assert_eq!(network.owner() != owner, does_move);
    }
}
