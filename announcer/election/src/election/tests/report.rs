//! Status report of each node.

use super::{SECOND, millis_until_takeover, three_nodes_with_owner};
use crate::election::report::{ElectionReport, GroupReport};
use crate::election::tests::network::{MS, SimulatedNetwork, default_group_id};
use crate::model::vip_groups::TakeoverReason;
use types::kubernetes::{NodeHealth, NodeName};

fn report(network: &SimulatedNetwork, node: usize) -> ElectionReport {
    network.nodes[node].election.report(network.now)
}

fn group_report(network: &SimulatedNetwork, node: usize) -> GroupReport {
    report(network, node).groups.remove(0)
}

fn node_name(number: usize) -> NodeName {
    NodeName(format!("n{number}"))
}

fn owner_of(report: &GroupReport) -> Option<NodeName> {
    report.owner.as_ref().map(|sender| sender.node.clone())
}

#[test]
fn reports_agree_on_owner_successor_and_reason() {
    let (network, owner) = three_nodes_with_owner();
    let reports: Vec<_> = (0..3).map(|node| group_report(&network, node)).collect();
    for (node, report) in reports.iter().enumerate() {
        assert_eq!(owner_of(report), Some(node_name(owner)));
        assert_eq!(report.ours, node == owner);
        assert_eq!(report.next_owner, reports[0].next_owner);
        assert_eq!(report.reason, Some(TakeoverReason::Unowned), "as seen by n{node}");
    }
    for node in 0..3 {
        let interval = report(&network, node).interval;
        let others = (0..3).filter(|other| *other != node);
        let mut members_of_others = others.flat_map(|other| report(&network, other).members);
        assert!(
            members_of_others
                .all(|member| member.sender.node != node_name(node) || member.interval == interval),
            "{interval:?}"
        );
    }
    let next = reports[0].next_owner.clone().map(|sender| sender.node);
    assert!(next.is_some() && next != Some(node_name(owner)), "{next:?}");
    let owned = &network.nodes[owner].election.ownership().groups[&default_group_id()];
    let since = reports[owner].since.unwrap();
    assert_eq!(since, owned.since);
    for report in &reports {
        assert!(report.since.unwrap().since(since) <= MS * 50, "{report:?}");
    }
}

#[test]
fn reported_successor_takes_over_with_a_known_reason() {
    let (mut network, owner) = three_nodes_with_owner();
    let next = group_report(&network, owner).next_owner.unwrap().node;
    network.nodes[owner].is_plugged = false;
    millis_until_takeover(&mut network, owner);
    network.run(MS * 100);
    let taker = (0..3).find(|node| node_name(*node) == next).unwrap();
    let third = 3 - owner - taker;
    for node in [taker, third] {
        let report = group_report(&network, node);
        assert_eq!(owner_of(&report), Some(next.clone()));
        assert_eq!(
            report.reason,
            Some(TakeoverReason::OwnerSilent(node_name(owner))),
            "as seen by n{node}"
        );
    }
    let members = report(&network, third).members;
    let silent: Vec<_> =
        members.iter().filter(|member| member.silent).map(|member| &member.sender.node).collect();
    assert_eq!(silent, [&node_name(owner)]);
}

#[test]
fn isolated_nodes_report_the_group_as_unowned() {
    let (mut network, _) = three_nodes_with_owner();
    let unaware = |network: &SimulatedNetwork| {
        let elections = network.nodes.iter().map(|node| &node.election);
        elections.filter(|election| election.unowned_groups(network.now).is_empty()).count()
    };
    assert_eq!(unaware(&network), 3);
    network.nodes.iter_mut().for_each(|node| node.is_plugged = false);
    network.run(SECOND);
    assert_eq!(unaware(&network), 1, "the switch is dead, and its owner keeps the address");
    network.nodes.iter_mut().for_each(|node| node.is_plugged = true);
    network.run(SECOND * 5);
    assert_eq!(unaware(&network), 3);
}

#[test]
fn handover_is_reported_by_all_nodes() {
    let (mut network, owner) = three_nodes_with_owner();
    network.set_desired(owner, |desired| {
        (desired.shutting_down, desired.health.services) = (true, NodeHealth::EXCLUDED);
    });
    network.run(SECOND / 2);
    let taker = network.owner();
    for node in (0..3).filter(|node| *node != owner) {
        let report = group_report(&network, node);
        assert_eq!(owner_of(&report), Some(node_name(taker)));
        assert_eq!(
            report.reason,
            Some(TakeoverReason::HandedOver(node_name(owner))),
            "as seen by n{node}"
        );
        assert_ne!(
            report.next_owner.map(|sender| sender.node),
            Some(node_name(owner)),
            "it is on its way out"
        );
    }
}

#[test]
fn later_node_knows_the_owner_but_not_the_reason() {
    let (mut network, owner) = three_nodes_with_owner();
    network.nodes[owner].is_plugged = false;
    network.run(SECOND);
    let taker = network.owners().into_iter().find(|node| *node != owner).unwrap();
    let third = 3 - owner - taker;
    network.restart(u8::try_from(third).unwrap());
    network.run(SECOND);
    let report = group_report(&network, third);
    assert_eq!((owner_of(&report), report.reason), (Some(node_name(taker)), None));
}

#[test]
fn listening_node_reports_no_owner_and_is_not_settled() {
    let mut network = SimulatedNetwork::with_nodes(3);
    network.run(MS * 20);
    let report = report(&network, 0);
    assert!(!report.settled);
    assert_eq!(owner_of(&report.groups[0]), None);
}
