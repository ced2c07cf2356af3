//! Which nodes are pinged, and where.

use super::*;
use crate::lost_nodes::planning::ping_targets;
use crate::lost_nodes::report::OffReason;
use crate::model::state::State;
use types::kubernetes::{Node, NodeHealth};
use types::labels::Labels;

#[test]
fn pings_need_a_service_and_begin_with_the_next_node() {
    let node = |number| {
        ClusterEvent::NodeUpdated(Node {
            name: name(number),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Labels::default(),
            addresses: vec![IpAddr::from([198, 51, 100, number])],
        })
    };
    let config = Config::new(name(2));
    let mut state = State::default();
    for number in 1..=3 {
        state.cluster.apply(node(number));
    }
    assert_eq!(ping_targets(&state, &config), Err(OffReason::NoService));
    let ingress_controllers = [ObjectKey::new("traefik", "traefik")].into();
    assert!(ping_targets(&state, &Config { ingress_controllers, ..config.clone() }).is_ok());
    state.cluster.apply(ClusterEvent::ServiceUpdated(web()));
    let targets = ping_targets(&state, &config).unwrap();
    assert!(targets.into_iter().map(|(node, _)| node).eq([name(3), name(1)]));
    let off = Config { avoid_lost_nodes: false, ..config.clone() };
    assert_eq!(ping_targets(&state, &off), Err(OffReason::Setting));
    for number in 4..=101 {
        state.cluster.apply(node(number));
    }
    assert_eq!(ping_targets(&state, &config), Err(OffReason::ClusterSize));
}

#[test]
fn node_is_not_pinged_at_a_vip() {
    let ips =
        |texts: &[&str]| Vec::from_iter(texts.iter().map(|text| text.parse::<IpAddr>().unwrap()));
    let service = web();
    let of_service = service.ingress[0].ip.to_string();
    let control_plane = Some(["192.0.2.40".parse().unwrap()].into());
    let mut state = State { control_plane, ..State::default() };
    state.cluster.apply(ClusterEvent::ServiceUpdated(service));
    for (name, addresses) in
        [("n2", ips(&[&of_service, "2001:db8::2"])), ("n3", ips(&["192.0.2.40"]))]
    {
        state.cluster.apply(ClusterEvent::NodeUpdated(Node {
            name: NodeName(name.to_owned()),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Labels::default(),
            addresses,
        }));
    }
    let targets = ping_targets(&state, &Config::new(NodeName("n1".to_owned()))).unwrap();
    assert_eq!(Vec::from_iter(targets.into_iter().map(|(_, ip)| ip)), ips(&["2001:db8::2"]));
}

#[test]
fn node_is_pinged_at_an_address_that_another_load_balancer_reports() {
    let service = Service { load_balancer_class: Some("other".to_owned()), ..web() };
    let address = service.ingress[0].ip;
    let mut state = State::default();
    state.cluster.apply(ClusterEvent::ServiceUpdated(service));
    state.cluster.apply(ClusterEvent::NodeUpdated(Node {
        name: NodeName("n2".to_owned()),
        health: NodeHealth::HEALTHY,
        service_labels: BTreeMap::new(),
        exclusion: None,
        tunnel_addresses: Vec::new(),
        labels: Labels::default(),
        addresses: vec![address],
    }));
    let targets = ping_targets(&state, &Config::new(NodeName("n1".to_owned()))).unwrap();
    assert_eq!(targets, [(NodeName("n2".to_owned()), address)]);
}
