//! What is checked while the process of the owner `n2` restarts.

use super::{config, service, start, state_after};
use crate::model::affected::Affected;
use crate::model::state::cluster::ClusterEvent;
use crate::planner::features::FeatureEvent;
use crate::planner::plan;
use crate::planner::state::{Event, PlannerState};
use crate::restart_check::planning::{RestartCheckEvent, Targets};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use types::kubernetes::{
    EndpointAddresses, EndpointSlice, NodeName, ObjectKey, Protocol, Service, ServicePort,
    TrafficPolicy,
};
use types::lost_nodes::{EndpointPort, PortName};

/// Returns a slice with a pod on `n1`, and those of `on_owner` on `n2`, each ready or not.
fn slice(service: &Service, protocol: Protocol, on_owner: &[(&str, bool)]) -> Event {
    let mut entries = vec![("10.244.1.2".parse().unwrap(), true, 0)];
    entries.extend(on_owner.iter().map(|(ip, is_ready)| (ip.parse().unwrap(), *is_ready, 1)));
    let port =
        EndpointPort { name: PortName::default(), target: ServicePort { protocol, port: 80 } };
    let nodes: Box<[String]> = ["n1".to_owned(), "n2".to_owned()].into();
    Event::Cluster(ClusterEvent::EndpointSliceUpdated(EndpointSlice {
        key: ObjectKey::new("shop", format!("{}-1", service.key.name)),
        service: service.key.clone(),
        endpoint_count: 2,
        serving_nodes: nodes.clone(),
        ready_nodes: nodes,
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: EndpointAddresses {
            entries: entries.into(),
            other_nodes: Box::default(),
            ports: [port].into(),
            details: Box::default(),
        },
    }))
}

fn web(number: u8, traffic_policy: TrafficPolicy) -> Service {
    let address = format!("198.51.100.{number}");
    Service { traffic_policy, ..service(&format!("web{number}"), &address) }
}

/// Returns the state in which `n2` has left the groups of all `services` to its kernel.
fn restarting(services: &[Service], protocol: Protocol, on_owner: &[(&str, bool)]) -> PlannerState {
    let mut state = state_after(start());
    for service in services {
        state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service.clone())));
        state.apply(slice(service, protocol, on_owner));
    }
    let at_rest = plan(&state, &config());
    assert!(at_rest.features.restart_checks.is_empty());
    let groups = at_rest.election.vip_groups.values().flat_map(|groups| groups.keys());
    let owners = groups.map(|id| (*id, NodeName("n2".to_owned()))).collect();
    state.apply(Event::Feature(FeatureEvent::RestartCheck(RestartCheckEvent::RestartingOwners(
        owners,
    ))));
    state
}

fn targets(state: &PlannerState) -> Vec<Targets> {
    plan(state, &config())
        .features
        .restart_checks
        .into_values()
        .map(|check| check.targets)
        .collect()
}

fn port_80_of(ips: &[&str]) -> BTreeSet<SocketAddr> {
    ips.iter().map(|ip| SocketAddr::new(ip.parse().unwrap(), 80)).collect()
}

#[test]
fn pods_of_a_local_service_are_checked_as_they_are_now() {
    let service = web(1, TrafficPolicy::Local);
    let mut state =
        restarting(std::slice::from_ref(&service), Protocol::Tcp, &[("10.244.2.2", true)]);
    let expected = Targets {
        on_owner: port_80_of(&["10.244.2.2"]),
        on_this_node: port_80_of(&["10.244.1.2"]),
        proxy: BTreeSet::new(),
    };
    assert_eq!(targets(&state), [expected]);
    let affected = state.apply(slice(&service, Protocol::Tcp, &[("10.244.2.3", true)]));
    assert_ne!(affected, Affected::Nothing);
    assert_eq!(targets(&state)[0].on_owner, port_80_of(&["10.244.2.3"]));
}

#[test]
fn policy_cluster_and_udp_are_not_checked() {
    let pods = [("10.244.2.2", true)];
    assert_eq!(targets(&restarting(&[web(1, TrafficPolicy::Cluster)], Protocol::Tcp, &pods)), []);
    assert_eq!(targets(&restarting(&[web(1, TrafficPolicy::Local)], Protocol::Udp, &pods)), []);
}

#[test]
fn handshakes_are_bounded_and_prefer_ready_pods() {
    let services: Vec<Service> = (1..=40).map(|number| web(number, TrafficPolicy::Local)).collect();
    let ready = ["10.244.2.5", "10.244.2.6", "10.244.2.7", "10.244.2.8"];
    let mut pods = vec![("127.0.0.1", true), ("10.244.2.2", false)];
    pods.extend(ready.map(|ip| (ip, true)));
    pods.push(("10.244.2.9", true));
    let targets = targets(&restarting(&services, Protocol::Tcp, &pods));
    assert_eq!(targets.len(), 16);
    assert_eq!(targets[0].on_owner, port_80_of(&ready));
}
