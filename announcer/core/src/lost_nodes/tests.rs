//! From Kubernetes objects to rules, with n3 as the lost node.

use crate::lost_nodes::avoidance::{Avoidance, is_outdated};
use crate::lost_nodes::planning::{AffectedServices, PortRules, ping_targets};
use crate::lost_nodes::report::OffReason;
use crate::lost_nodes::table::install_batches;
use crate::model::config::Config;
use crate::model::state::State;
use crate::model::state::cluster::ClusterEvent;
use crate::planner::Planner;
use crate::planner::state::Event;
use crate::planner::state::tests::generators::start;
use crate::planner::tests::{config, service};
use crate::wire::conntrack::ConntrackEntry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use types::address::Family;
use types::kubernetes::{
    EndpointAddresses, EndpointSlice, Ingress, Node, NodeHealth, NodeName, ObjectKey, Protocol,
    Service, ServicePort, TrafficPolicy,
};
use types::labels::Labels;
use types::lost_nodes::{EndpointPort, PortName};
use types::state_machine::{StateMachine, Time};

const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
const HTTP: ServicePort = ServicePort { protocol: Protocol::Tcp, port: 80 };
const DNS: ServicePort = ServicePort { protocol: Protocol::Udp, port: 53 };

fn name(number: u8) -> NodeName {
    NodeName(format!("n{number}"))
}

fn pod(node: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 244, node, 2], port))
}

fn web() -> Service {
    let mut web = service("web", "192.0.2.7");
    web.ports = vec![HTTP, DNS];
    web.ingress = vec![Ingress { ip: VIP, is_vip: true, ports: web.ports.clone() }];
    web.options.lost_nodes.get_or_insert_default().port_names =
        [Some("http"), Some("dns")].map(PortName::new).into();
    web
}

/// Returns a slice with the pod on `node`, which has its own number for the port `http`.
fn slice(node: u8, is_ready: bool) -> ClusterEvent {
    let port = |text: &str, target| EndpointPort { name: PortName::new(Some(text)), target };
    let http = ServicePort { port: 8_000 + u16::from(node), ..HTTP };
    ClusterEvent::EndpointSliceUpdated(EndpointSlice {
        key: ObjectKey::new("shop", format!("web-{node}")),
        service: web().key,
        endpoint_count: 1,
        serving_nodes: [name(node).0].into(),
        ready_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: EndpointAddresses {
            entries: [(pod(node, 0).ip(), is_ready, 0)].into(),
            other_nodes: Box::default(),
            ports: [port("dns", DNS), port("other", HTTP), port("http", http)].into(),
        },
    })
}

/// Returns the plan after the loss and the `later` events, with a plan after each event.
fn planned(service: Service, later: Vec<ClusterEvent>) -> Arc<AffectedServices> {
    let mut events = vec![ClusterEvent::ServiceUpdated(service)];
    events.extend([1, 2, 3].map(|node| slice(node, true)));
    events.push(ClusterEvent::LostNodesChanged([name(3)].into()));
    events.extend(later);
    let mut planner = Planner::new(config());
    let mut plans = Vec::new();
    for event in start().into_iter().chain(events.into_iter().map(Event::Cluster)) {
        planner.handle_input(Time::START, event);
        plans.extend(planner.handle_timeout(Time::START));
    }
    plans.pop().unwrap().lost_nodes.services
}

fn rules(service: Service, later: Vec<ClusterEvent>) -> PortRules {
    Avoidance::default().update(Time::START, &planned(service, later))
}

#[test]
fn ports_lead_to_the_other_ready_endpoints_by_name() {
    let rules = rules(web(), vec![slice(4, false)]);
    assert_eq!(rules[&(VIP, HTTP)].live, BTreeSet::from([pod(1, 8_001), pod(2, 8_002)]));
    assert_eq!(rules[&(VIP, DNS)].live, BTreeSet::from([pod(1, 53), pod(2, 53)]));
}

#[test]
fn service_that_kube_proxy_treats_otherwise_is_left_alone() {
    let changes: [fn(&mut Service); 5] = [
        |service| service.traffic_policy = TrafficPolicy::Local,
        |service| service.options.dsr.has_affinity = true,
        |service| service.options.lost_nodes.get_or_insert_default().is_off = true,
        |service| service.ingress.clear(),
        |service| service.ingress[0].is_vip = false,
    ];
    for change in changes {
        let mut service = web();
        change(&mut service);
        assert!(rules(service, Vec::new()).is_empty());
    }
}

#[test]
fn service_without_another_ready_endpoint_is_left_alone() {
    assert!(rules(web(), vec![slice(1, false), slice(2, false)]).is_empty());
}

#[test]
fn source_ranges_of_the_other_family_admit_nobody() {
    let mut service = web();
    let range: ipnet::IpNet = "2001:db8::/32".parse().unwrap();
    service.options.lost_nodes.get_or_insert_default().source_ranges = Some([range].into());
    assert_eq!(rules(service, Vec::new())[&(VIP, HTTP)].source_ranges, Some(Vec::new()));
}

#[test]
fn rules_end_at_once_when_the_node_is_back() {
    let mut avoidance = Avoidance::default();
    avoidance.update(Time::START, &planned(web(), Vec::new()));
    assert_eq!(avoidance.nodes(), &BTreeSet::from([name(3)]));
    let back = planned(web(), vec![ClusterEvent::LostNodesChanged(BTreeSet::new())]);
    assert!(avoidance.update(Time::START, &back).is_empty());
    assert!(avoidance.nodes().is_empty());
}

#[test]
fn rules_end_two_seconds_after_the_slice_has_caught_up() {
    let mut avoidance = Avoidance::default();
    let before = avoidance.update(Time::START, &planned(web(), Vec::new()));
    let caught_up = planned(web(), vec![slice(3, false)]);
    assert_eq!(avoidance.update(Time::START, &caught_up), before);
    let end = Time::at(Duration::from_secs(2));
    assert_eq!(avoidance.next_timeout(), Some(end));
    for _ in 0..2 {
        assert!(avoidance.update(end, &caught_up).is_empty());
        assert_eq!(avoidance.next_timeout(), None);
    }
}

#[test]
fn only_udp_flows_and_unanswered_connections_to_lost_pods_are_deleted() {
    let rules = rules(web(), Vec::new());
    let client = SocketAddr::from(([198, 51, 100, 1], 40_000));
    let entry = |protocol, port, to| {
        ConntrackEntry::sample(protocol, [client, SocketAddr::new(VIP, port), to, client])
    };
    assert!(is_outdated(&entry(17, 53, pod(3, 53)), &rules));
    assert!(!is_outdated(&entry(17, 53, pod(2, 53)), &rules));
    assert!(!is_outdated(&entry(17, 54, pod(3, 53)), &rules));
    let mut connection = entry(6, 80, pod(3, 8_003));
    assert!(!is_outdated(&connection, &rules));
    connection.is_open_tcp = false;
    assert!(is_outdated(&connection, &rules));
}

#[test]
fn table_of_1000_ports_fits_the_socket_buffer_and_is_hooked_last() {
    let rule = rules(web(), Vec::new())[&(VIP, HTTP)].clone();
    let many: PortRules =
        (1..=1_000).map(|port| ((VIP, ServicePort { port, ..HTTP }), rule.clone())).collect();
    let mut batches = install_batches("table", Family::V4, &many, 0x4000);
    assert_eq!(batches.pop().unwrap().base_chain_rule_counts().len(), 1);
    assert!(batches.iter().all(|batch| batch.encode(0).len() < 200_000));
    let count: u32 = batches.iter().flat_map(|batch| batch.rule_counts().into_values()).sum();
    assert_eq!(count, 2_000);
}

#[test]
fn pings_need_a_service_and_begin_with_the_next_node() {
    let node = |number| {
        ClusterEvent::NodeUpdated(Node {
            name: name(number),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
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
        labels: Labels::default(),
        addresses: vec![address],
    }));
    let targets = ping_targets(&state, &Config::new(NodeName("n1".to_owned()))).unwrap();
    assert_eq!(targets, [(NodeName("n2".to_owned()), address)]);
}
