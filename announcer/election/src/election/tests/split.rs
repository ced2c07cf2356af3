//! An owner that hears no member any more, while the Lease comes to name another node.

use super::{SECOND, three_nodes_with_owner};
use crate::election::Input;
use crate::election::tests::network::{SimulatedNetwork, default_group_id};
use crate::model::hello::Epoch;
use crate::model::recorded_owners::{GroupHolder, RecordedOwner, RecordedOwners};
use std::sync::Arc;
use types::address::MacAddress;
use types::kubernetes::NodeName;
use types::state_machine::StateMachine;

/// Index of the host without kube-vip.
const WITNESS: usize = 2;

/// Returns two nodes and a witness, the owner, and the other node, which has been cut off from both for four seconds.
fn split_network() -> (SimulatedNetwork, usize, usize) {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.make_plain_host(WITNESS, &["192.0.2.12"]);
    network.run(SECOND * 2);
    let owner = network.owner();
    network.nodes[1 - owner].is_plugged = false;
    network.run(SECOND * 4);
    (network, owner, 1 - owner)
}

/// Shows `reader` a renewed Lease that names `holder`, and lets a second pass.
fn renew_lease(network: &mut SimulatedNetwork, reader: usize, holder: usize) {
    let holder = GroupHolder::HelloNode { node: NodeName(format!("n{holder}")), epoch: Epoch(2) };
    let record = RecordedOwner { holder, expires_at: network.now + SECOND * 5 };
    let records = Arc::new(RecordedOwners::from([(default_group_id(), record)]));
    network.nodes[reader].election.handle_input(network.now, Input::LeasesChanged(records));
    network.run(SECOND);
}

#[test]
fn owner_with_a_witness_keeps_group_during_a_split() {
    let (mut network, owner, other) = split_network();
    for _ in 0..90 {
        renew_lease(&mut network, owner, other);
        assert!(network.owners().contains(&owner), "at {:?}", network.now);
    }
}

#[test]
fn owner_yields_when_the_holder_is_heard_with_the_address() {
    let (mut network, owner, other) = split_network();
    renew_lease(&mut network, owner, other);
    let (ip, mac) = ("192.0.2.7".parse().unwrap(), network.nodes[other].mac);
    let announcement = Input::NeighborReceived { ip, mac, gratuitous: true };
    network.nodes[owner].election.handle_input(network.now, announcement);
    network.run(SECOND);
    assert!(!network.owners().contains(&owner));
}

#[test]
fn owner_yields_when_no_witness_answers_any_more() {
    let (mut network, owner, other) = split_network();
    renew_lease(&mut network, owner, other);
    network.nodes[WITNESS].is_plugged = false;
    network.run(SECOND * 2);
    assert!(!network.owners().contains(&owner));
}

#[test]
fn peer_with_members_yields_to_an_unheard_holder_only_if_that_has_the_address() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].election.options.policy.respect_unheard_holder = true;
    for _ in 0..10 {
        renew_lease(&mut network, owner, 9);
        assert_eq!(network.owners(), [owner]);
    }
    let (ip, mac) = ("192.0.2.7".parse().unwrap(), MacAddress::new([2, 0, 0, 0, 0, 9]));
    let announcement = Input::NeighborReceived { ip, mac, gratuitous: true };
    network.nodes[owner].election.handle_input(network.now, announcement);
    renew_lease(&mut network, owner, 9);
    assert!(!network.owners().contains(&owner));
}
