//! Whose connections `n1` resets when it shuts down.

use super::{config, service, start, state_after};
use crate::model::state::cluster::ClusterEvent;
use crate::planner::plan;
use crate::planner::state::Event;
use crate::shutdown_resets::ShutdownResets;
use crate::vip::wanted::tests::owning;
use crate::wire::conntrack::ConntrackEntry;
use crate::wire::nftables::uapi::{IPPROTO_TCP, IPPROTO_UDP};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use types::kubernetes::{EndpointAddresses, EndpointSlice, Node, NodeHealth, NodeName, ObjectKey};

const VIP: &str = "198.51.100.1";
const LOCAL_POD: &str = "10.244.1.2";
const REMOTE_POD: &str = "10.244.2.2";
const OUTSIDE_SERVER: &str = "203.0.113.5";

fn node(name: &str, health: NodeHealth) -> Event {
    Event::Cluster(ClusterEvent::NodeUpdated(Node {
        name: NodeName(name.to_owned()),
        health,
        exclusion: None,
        tunnel_addresses: Vec::new(),
        service_labels: Default::default(),
        labels: Default::default(),
        addresses: Vec::new(),
    }))
}

/// Returns the part of the last plan, after these `events`.
fn resets_after(events: Vec<Event>) -> ShutdownResets {
    let web = service("web", VIP);
    let nodes: Box<[String]> = ["n1".to_owned(), "n2".to_owned()].into();
    let entries = [(LOCAL_POD, 0), (REMOTE_POD, 1), (OUTSIDE_SERVER, u16::MAX)];
    let entries = entries.map(|(ip, position)| (ip.parse().unwrap(), true, position));
    let slice = EndpointSlice {
        key: ObjectKey::new("shop", "web-1"),
        service: web.key.clone(),
        endpoint_count: 3,
        serving_nodes: nodes.clone(),
        ready_nodes: nodes,
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: EndpointAddresses { entries: entries.into(), ..EndpointAddresses::default() },
    };
    let mut all = start();
    all.push(Event::Cluster(ClusterEvent::ServiceUpdated(web)));
    all.push(Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)));
    all.extend(events);
    all.push(Event::ShutdownRequested);
    plan(&state_after(all), &config()).features.shutdown_resets
}

fn shutdown_beside(other: NodeHealth) -> ShutdownResets {
    let own = node("n1", NodeHealth::HEALTHY);
    resets_after(vec![own, node("n2", other), Event::NodeShutdownDetected])
}

fn is_ended(resets: &ShutdownResets, protocol: u8, pod: &str) -> bool {
    let ends = ["192.0.2.9", VIP, pod, "192.0.2.11"];
    let entry =
        ConntrackEntry::sample(protocol, ends.map(|ip| SocketAddr::new(ip.parse().unwrap(), 80)));
    resets.connection_to_end(&entry).is_some()
}

#[test]
fn only_tcp_connections_to_endpoints_elsewhere_end() {
    let resets = shutdown_beside(NodeHealth::HEALTHY);
    // The last is no endpoint any more, and may be a pod of this node that drains.
    let pods = [REMOTE_POD, OUTSIDE_SERVER, LOCAL_POD, "10.244.1.3"];
    assert_eq!(pods.map(|pod| is_ended(&resets, IPPROTO_TCP, pod)), [true, true, false, false]);
    assert!(!is_ended(&resets, IPPROTO_UDP, REMOTE_POD));
    assert_eq!(resets.uplinks, [2].into());
}

#[test]
fn connections_end_only_if_another_node_works() {
    assert!(!shutdown_beside(NodeHealth::EXCLUDED).addresses.is_empty());
    assert_eq!(shutdown_beside(NodeHealth::FAILING), ShutdownResets::default());
}

#[test]
fn nothing_ends_in_an_update_or_with_a_wrong_node_name() {
    let [own, other] = ["n1", "n2"].map(|name| node(name, NodeHealth::HEALTHY));
    assert_eq!(resets_after(vec![own, other.clone()]), ShutdownResets::default());
    assert_eq!(resets_after(vec![other, Event::NodeShutdownDetected]), ShutdownResets::default());
}

#[test]
fn layer2_address_needs_an_owner_that_is_heard() {
    let (mut resets, nothing_owned) = (shutdown_beside(NodeHealth::HEALTHY), owning(&[], true));
    resets.remove_unserved(&nothing_owned, &[VIP.parse().unwrap()].into());
    assert!(is_ended(&resets, IPPROTO_TCP, REMOTE_POD));
    resets.remove_unserved(&nothing_owned, &BTreeSet::new());
    assert!(!is_ended(&resets, IPPROTO_TCP, REMOTE_POD));
}

#[test]
fn address_whose_successor_waits_for_the_lease_only_has_to_leave_this_node() {
    let mut resets = shutdown_beside(NodeHealth::HEALTHY);
    let address = resets.addresses.get_mut(&VIP.parse().unwrap()).unwrap();
    address.is_owner_heard = false;
    let (interface, id) = address.group.clone().unwrap();
    let mut ownership = owning(&[], true);
    resets.remove_unserved(&ownership, &BTreeSet::new());
    assert!(is_ended(&resets, IPPROTO_TCP, REMOTE_POD), "this node owns only another group");

    let groups = &mut ownership.get_mut(&interface).unwrap().groups;
    let (_, group) = groups.pop_first().unwrap();
    groups.insert(id, group);
    resets.remove_unserved(&ownership, &BTreeSet::new());
    assert!(!is_ended(&resets, IPPROTO_TCP, REMOTE_POD));
}
