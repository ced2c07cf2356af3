//! Which conntrack entries are deleted, and how the others are counted.

use super::{BLOCK, address, facts, ip, lasting_problems, make_alone, node, rules, vip};
use crate::egress::Facts;
use crate::egress::reconcile::{PassResult, Reconciler};
use crate::egress::record;
use crate::egress::report::Problem;
use crate::egress::rules::EgressRules;
use crate::model::port_blocks::{Block, Holders};
use crate::wire::conntrack::ConntrackEntry;
use crate::wire::nftables::uapi::{IPPROTO_TCP as TCP, IPPROTO_UDP as UDP};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::egress::{EgressRequest, parse_networks};
use types::kubernetes::NodeName;

const SERVER: &str = "203.0.113.1:5060";
const FROM_VIP: &str = "192.0.2.10:25000";
const FROM_NODE: &str = "192.0.2.2:40000";

/// A connection of the pod, which the server sees from `source`.
fn flow(protocol: u8, source: &str) -> ConntrackEntry {
    let endpoints = ["10.244.1.2:5060", SERVER, SERVER, source];
    ConntrackEntry::sample(protocol, endpoints.map(|text| text.parse().unwrap()))
}

fn reconciler(facts: &Facts) -> Reconciler {
    let mut reconciler = Reconciler::new(node(), BTreeSet::new());
    reconciler.set_rules(&rules(facts));
    reconciler
}

fn pass(reconciler: &Reconciler, facts: &Facts, entries: &[ConntrackEntry]) -> PassResult {
    let mut pass = reconciler.begin_pass(facts);
    for entry in entries {
        pass.add(entry.clone());
    }
    pass.finish()
}

/// Returns what is deleted of TCP and UDP from the VIP and from the node.
fn deleted(reconciler: &Reconciler, facts: &Facts) -> Vec<ConntrackEntry> {
    let entries =
        [flow(TCP, FROM_VIP), flow(UDP, FROM_VIP), flow(TCP, FROM_NODE), flow(UDP, FROM_NODE)];
    pass(reconciler, facts, &entries).outdated
}

#[test]
fn outage_moves_udp_to_the_node_and_back_and_ends_no_tcp() {
    let working = facts(EgressRequest::default());
    let outage = Facts { answers: Default::default(), ..working.clone() };
    let mut reconciler = reconciler(&working);
    reconciler.set_rules(&rules(&outage));
    assert_eq!(deleted(&reconciler, &outage), [flow(UDP, FROM_VIP)]);
    reconciler.set_rules(&rules(&working));
    assert_eq!(deleted(&reconciler, &working), [flow(UDP, FROM_NODE)]);
}

#[test]
fn strict_egress_ends_other_sources_in_every_pass_and_keeps_tcp_in_an_outage() {
    let mut facts = facts(EgressRequest { is_strict: true, ..Default::default() });
    let mut reconciler = reconciler(&facts);
    for _ in 0..2 {
        assert_eq!(deleted(&reconciler, &facts), [flow(TCP, FROM_NODE), flow(UDP, FROM_NODE)]);
        reconciler.forget_former_pods();
    }
    facts.answers.confirmed.clear();
    reconciler.set_rules(&rules(&facts));
    assert!(!deleted(&reconciler, &facts).contains(&flow(TCP, FROM_VIP)));
}

#[test]
fn lost_address_is_looked_for_until_a_pass_has_succeeded() {
    let mut reconciler = reconciler(&facts(EgressRequest::default()));
    for _ in 0..2 {
        reconciler.set_rules(&EgressRules::default());
        assert_eq!(reconciler.families().len(), 1);
        assert_eq!(
            deleted(&reconciler, &Facts::default()),
            [flow(TCP, FROM_VIP), flow(UDP, FROM_VIP)]
        );
    }
    reconciler.forget_former_pods();
    assert!(reconciler.families().is_empty());
}

#[test]
fn udp_loses_the_address_of_a_service_that_was_deleted_during_a_restart() {
    let facts = Facts { plan: Arc::default(), ..facts(EgressRequest::default()) };
    let reconciler = Reconciler::new(node(), [ip("10.244.1.2")].into());
    assert_eq!(deleted(&reconciler, &facts), [flow(UDP, FROM_VIP)]);
}

#[test]
fn restart_keeps_other_snat_to_an_excluded_destination() {
    let denied_networks = parse_networks("203.0.113.0/24").unwrap();
    let facts = facts(EgressRequest { denied_networks, ..Default::default() });
    let mut reconciler = Reconciler::new(node(), [ip("10.244.1.2")].into());
    reconciler.set_rules(&rules(&facts));
    let entries = [flow(UDP, "198.51.100.7:40000"), flow(UDP, FROM_VIP)];
    assert_eq!(pass(&reconciler, &facts, &entries).outdated, [flow(UDP, FROM_VIP)]);
}

#[test]
fn entry_without_snat_is_deleted_only_in_the_default_zone() {
    let facts = facts(EgressRequest { is_strict: true, ..Default::default() });
    for protocol in [TCP, UDP] {
        let untranslated = flow(protocol, "10.244.1.2:5060");
        let mut in_zone = untranslated.clone();
        in_zone.has_zone = true;
        let entries = [in_zone, untranslated.clone()];
        assert_eq!(pass(&reconciler(&facts), &facts, &entries).outdated, [untranslated]);
    }
}

#[test]
fn udp_of_a_pod_that_is_alone_gets_its_port_unless_another_flow_has_it() {
    let mut facts = facts(EgressRequest::default());
    make_alone(&mut facts);
    let reconciler = reconciler(&facts);
    let mut entries = vec![flow(TCP, FROM_VIP), flow(UDP, FROM_VIP)];
    assert_eq!(pass(&reconciler, &facts, &entries).outdated, [flow(UDP, FROM_VIP)]);
    let mut of_other_pod = flow(UDP, "192.0.2.10:5060");
    of_other_pod.addresses[0] = ip("10.244.1.3");
    entries.push(of_other_pod);
    assert!(pass(&reconciler, &facts, &entries).outdated.is_empty());
}

#[test]
fn second_node_gets_the_block_without_tcp_and_udp_leaves_it() {
    let mut facts = facts(EgressRequest::default());
    let second = NodeName("n2".to_owned());
    address(&mut facts).pods.insert(second.clone(), BTreeSet::new());
    let tcp_ports = rules(&facts).translations[0].spare.tcp_ports().step_by(1_000);
    let mut entries: Vec<_> =
        tcp_ports.map(|port| flow(TCP, &format!("192.0.2.10:{port}"))).collect();
    let udp = flow(UDP, "192.0.2.10:62000");
    entries.push(udp.clone());
    let result = pass(&reconciler(&facts), &facts, &entries);
    assert!(result.outdated.is_empty());
    let used = result.usage[&vip()].blocks.as_ref();
    let holders =
        record::assign(Holders::new(), &[&node(), &second], &node(), used, &BTreeSet::new());
    assert_eq!(holders[&second], [Block::of(62_000)]);
    Arc::make_mut(&mut address(&mut facts).answers).holders = holders;
    assert_eq!(pass(&reconciler(&facts), &facts, &entries).outdated, [udp]);
}

#[test]
fn ports_in_time_wait_count_as_used() {
    let mut facts = facts(EgressRequest::default());
    let mut entries = Vec::new();
    for port in BLOCK.ports() {
        let mut entry = flow(TCP, &format!("192.0.2.10:{port}"));
        entry.is_open_tcp = false;
        entry.is_closed_tcp = true;
        entries.push(entry);
    }
    facts.usage = pass(&reconciler(&facts), &facts, &entries).usage;
    assert_eq!(
        lasting_problems(&facts),
        [Problem::Exhausted(vip(), node(), SERVER.parse().unwrap())]
    );
}

#[test]
fn server_behind_a_service_is_reported_and_keeps_its_connections() {
    let mut facts = facts(EgressRequest { is_strict: true, ..Default::default() });
    let mut entry = flow(TCP, FROM_NODE);
    entry.addresses[1] = ip("10.43.0.7");
    let result = pass(&reconciler(&facts), &facts, &[entry]);
    assert!(result.outdated.is_empty());
    facts.usage = result.usage;
    assert_eq!(lasting_problems(&facts), [Problem::ServerBehindService(vip(), ip("203.0.113.1"))]);
}
