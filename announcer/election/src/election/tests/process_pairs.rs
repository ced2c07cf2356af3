//! Two processes on each node, with one instance name and one Lease, for different Services.

use super::{MS, SECOND};
use crate::election::tests::network::SimulatedNetwork;

/// Returns the only owner among the processes that want the same address, for both addresses.
fn owners(network: &SimulatedNetwork) -> [usize; 2] {
    let owners = network.owners();
    [0, 1].map(|process| {
        let owners: Vec<_> = owners.iter().copied().filter(|node| node % 2 == process).collect();
        assert_eq!(owners.len(), 1, "owners at {:?}: {owners:?}", network.now);
        owners[0]
    })
}

#[test]
fn each_address_has_one_owner_and_nothing_moves() {
    for nodes in 2..5 {
        let mut network = SimulatedNetwork::with_process_pairs(nodes);
        network.run(SECOND * 3);
        let settled = owners(&network);
        for _ in 0..300 {
            network.run(MS * 100);
            assert_eq!(owners(&network), settled, "at {:?}", network.now);
        }
    }
}

#[test]
fn lost_node_moves_both_addresses_once() {
    let mut network = SimulatedNetwork::with_process_pairs(3);
    network.run(SECOND * 3);
    for _ in 0..4 {
        let lost = owners(&network)[0] / 2;
        let of_node = [lost * 2, lost * 2 + 1];
        of_node.into_iter().for_each(|process| network.nodes[process].is_plugged = false);
        network.run(MS * 400);
        for process in 0..2 {
            let others = network.owners().into_iter().filter(|node| !of_node.contains(node));
            assert_eq!(others.filter(|node| node % 2 == process).count(), 1, "address {process}");
        }
        of_node.into_iter().for_each(|process| network.nodes[process].is_plugged = true);
        network.run(SECOND);
        let settled = owners(&network);
        assert!(settled.iter().all(|owner| owner / 2 != lost), "it came back to n{lost}");
        network.run(SECOND * 10);
        assert_eq!(owners(&network), settled);
    }
}
