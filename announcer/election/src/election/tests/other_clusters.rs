//! Two clusters on one segment that want the same address.

use super::SECOND;
use super::network::{SimulatedNetwork, default_group_id};
use crate::election::ElectionEvent;
use crate::model::hello::{GroupId, GroupName, Sender};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::kubernetes::NodeName;

const BLUE: [usize; 2] = [0, 1];
const GREEN: usize = 2;

fn names(names: &[&str]) -> Arc<BTreeSet<NodeName>> {
    Arc::new(names.iter().map(|name| NodeName((*name).to_owned())).collect())
}

/// Blue has the address. Then green starts as `sender` with groups of its own, and knows these Nodes.
fn blue_and_green(sender: (&str, &str), green_nodes: &[&str]) -> SimulatedNetwork {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.nodes[GREEN].is_running = false;
    for number in BLUE {
        network.set_desired(number, |desired| desired.node_names = names(&["n0", "n1"]));
    }
    network.run(SECOND * 3);
    network.set_desired(GREEN, |desired| {
        let groups = Arc::make_mut(&mut desired.groups);
        let mut group = groups.remove(&default_group_id()).unwrap();
        Arc::make_mut(&mut group).name = GroupName("green".to_owned());
        let id = GroupId::from(&group.name);
        groups.insert(id, group);
        desired.candidate_groups.services = Some(id);
        desired.node_names = names(green_nodes);
    });
    network.nodes[GREEN].is_running = true;
    let (node, instance) = sender;
    network
        .restart_as(2, Sender { node: NodeName(node.to_owned()), instance: instance.to_owned() });
    network.run(SECOND * 10);
    network
}

fn green_has_it(network: &SimulatedNetwork) -> bool {
    !network.nodes[GREEN].installed_vips.is_empty()
}

#[test]
fn address_stays_with_the_other_cluster_until_that_lets_go() {
    for sender in [("n2", "svc"), ("n2", "green"), ("n0", "green"), ("n1", "green"), ("n0", "svc")]
    {
        let mut network = blue_and_green(sender, &[sender.0]);
        assert!(!green_has_it(&network), "{sender:?}");
        let is_conflict =
            |event: &_| matches!(event, ElectionEvent::AddressConflict { is_confirmed: true, .. });
        assert!(network.nodes[GREEN].events.iter().any(is_conflict), "{sender:?}");
        assert!(!network.nodes[network.owner()].installed_vips.is_empty());

        for number in BLUE {
            network.set_desired(number, |desired| {
                let groups = Arc::make_mut(&mut desired.groups);
                Arc::make_mut(groups.get_mut(&default_group_id()).unwrap()).vips.clear();
            });
        }
        network.run(SECOND * 11);
        assert!(green_has_it(&network), "{sender:?}");
    }
}

#[test]
fn failover_of_the_other_cluster_is_no_release() {
    // Green probes every five seconds, so some of these gaps meet a probe.
    for tenths in 0..50 {
        let mut network = blue_and_green(("n2", "svc"), &["n2"]);
        network.run(SECOND * tenths / 10);
        let owner = network.owner();
        network.nodes[owner].is_running = false;
        network.run(SECOND * 12);
        assert!(!green_has_it(&network), "{tenths}");
        assert!(!network.nodes[1 - owner].installed_vips.is_empty(), "{tenths}");
    }
}

#[test]
fn answer_of_another_instance_in_this_cluster_is_no_conflict() {
    // As with ipvs without strictARP. Without the list of Nodes, any member may be one of them.
    for nodes in [&["n0", "n1", "n2"][..], &[]] {
        assert!(green_has_it(&blue_and_green(("n2", "second"), nodes)), "{nodes:?}");
    }
}
