//! The state depends only on the latest event about each object, in any order of objects.

pub(crate) mod generators;

use super::*;
use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use crate::planner::state::tests::generators::{Subject, event, events, subject};
use crate::planner::tests::{config, service};
use crate::planner::{Plan, plan};
use proptest::prelude::*;
use std::collections::VecDeque;
use types::kubernetes::{EndpointSlice, Node, NodeHealth, NodeName, ObjectKey, TrafficPolicy};
use types::labels::Labels;

fn state_after(events: impl IntoIterator<Item = Event>) -> PlannerState {
    let mut state = PlannerState::default();
    events.into_iter().for_each(|event| drop(state.apply(event)));
    state
}

fn plan_after(events: impl IntoIterator<Item = Event>) -> Plan {
    plan(&state_after(events), &config())
}

#[test]
fn nodes_on_link_are_those_in_its_subnets() {
    let eth0 = InterfaceName("eth0".to_owned());
    let address = |ip: &str, prefix_len| {
        Event::Network(NetworkEvent::AddressUpdated(HostAddress {
            interface: eth0.clone(),
            ip: ip.parse().unwrap(),
            prefix_len,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        }))
    };
    let node = |name: &str, ip: &str| {
        Event::Cluster(ClusterEvent::NodeUpdated(Node {
            name: NodeName(name.to_owned()),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Labels::default(),
            addresses: vec![ip.parse().unwrap()],
        }))
    };
    let state = state_after([
        Event::Network(NetworkEvent::InterfaceUpdated(Interface {
            name: eth0.clone(),
            index: 2,
            mac: None,
            carrier: true,
        })),
        address("192.0.2.11", 24),
        address("198.51.100.13", 32),
        node("n1", "192.0.2.11"),
        node("n2", "192.0.2.12"),
        node("n3", "198.51.100.13"),
    ]);
    assert_eq!(state.common.nodes_in_subnets_of(&eth0), ["192.0.2.12".parse().unwrap()].into());
}

/// Returns `events` in the order of `shuffled`, but keeps the order among events about the same subject.
fn interleaved(events: &[Event], shuffled: &[usize]) -> Vec<Event> {
    let mut queues: Vec<(Subject, VecDeque<Event>)> = Vec::new();
    for event in events {
        let subject = subject(event);
        match queues.iter_mut().find(|(known, _)| *known == subject) {
            Some((_, queue)) => queue.push_back(event.clone()),
            None => queues.push((subject, VecDeque::from([event.clone()]))),
        }
    }
    let next = |index: &usize| {
        let subject = subject(&events[*index]);
        let (_, queue) = queues.iter_mut().find(|(known, _)| *known == subject)?;
        queue.pop_front()
    };
    shuffled.iter().filter_map(next).collect()
}

/// Returns `events` without those about Services and slices that a later one replaces.
fn latest(events: &[Event]) -> Vec<Event> {
    let replaced = |index: usize, event: &Event| {
        let subject = subject(event);
        let later =
            events.iter().skip(index + 1).any(|later| generators::subject(later) == subject);
        later && matches!(subject, Subject::Service(_) | Subject::Slice(_))
    };
    let kept = events.iter().enumerate().filter(|(index, event)| !replaced(*index, event));
    kept.map(|(_, event)| event.clone()).collect()
}

/// Generates events, and their indices in another order.
fn events_and_order() -> impl Strategy<Value = (Vec<Event>, Vec<usize>)> {
    events().prop_flat_map(|events| {
        let indices: Vec<usize> = (0..events.len()).collect();
        (Just(events), Just(indices).prop_shuffle())
    })
}

proptest! {
    #![proptest_config(property_cases::slow(1000))]

    #[test]
    fn any_events_in_any_order_are_accepted(events in proptest::collection::vec(event(), 0..100)) {
        let mut state = PlannerState::default();
        for event in events {
            state.apply(event);
            drop(plan(&state, &config()));
        }
    }

    #[test]
    fn plan_is_skipped_only_if_unchanged(events in events(), next in event()) {
        let mut state = state_after(events);
        let before = plan(&state, &config());
        let may_change = state.apply(next.clone()) != Affected::Nothing;
        prop_assert!(may_change || plan(&state, &config()) == before, "{:?}", next);
        prop_assert!(state.apply(next.clone()) == Affected::Nothing || matches!(subject(&next), Subject::Final(_)
            | Subject::ApiServer | Subject::HealthCheck
            | Subject::Proxy | Subject::ControlPlane | Subject::Peers), "{:?} repeated", next);
    }

    #[test]
    fn repeated_event_changes_nothing(events in events()) {
        let twice = events.iter().flat_map(|event| [event.clone(), event.clone()]);
        prop_assert_eq!(plan_after(twice), plan_after(events.clone()));
    }

    #[test]
    fn repeated_sequence_changes_nothing(events in events()) {
        let twice = events.iter().chain(&events).cloned();
        prop_assert_eq!(plan_after(twice), plan_after(events.clone()));
    }

    #[test]
    fn event_order_matters_only_within_one_object((events, order) in events_and_order()) {
        let shuffled = interleaved(&events, &order);
        prop_assert_eq!(shuffled.len(), events.len());
        prop_assert_eq!(plan_after(shuffled), plan_after(events));
    }

    #[test]
    fn only_last_event_about_an_object_matters(events in events()) {
        prop_assert_eq!(plan_after(latest(&events)), plan_after(events));
    }

    #[test]
    fn service_has_slices_that_were_updated_and_not_deleted(events in events()) {
        let state = state_after(events.clone());
        let mut expected = BTreeMap::new();
        for event in events {
            match event {
                Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)) => drop(expected.insert(slice.key.clone(), slice)),
                Event::Cluster(ClusterEvent::EndpointSliceDeleted(key)) => drop(expected.remove(&key)),
                _ => {}
            }
        }
        for name in ["a", "b", "c"] {
            let key = ServiceKey::new("shop", name);
            let found: Vec<_> = state.common.cluster.endpoint_slices(&key).collect();
            let wanted: Vec<_> = expected.values().filter(|slice| slice.service == key).collect();
            prop_assert_eq!(found, wanted);
        }
    }
}

pub(crate) fn slice(name: &str, service: &str, nodes: &[&str]) -> Event {
    let nodes: Box<[String]> = nodes.iter().map(|node| (*node).to_owned()).collect();
    Event::Cluster(ClusterEvent::EndpointSliceUpdated(EndpointSlice {
        key: ObjectKey::new("shop", name),
        service: ServiceKey::new("shop", service),
        endpoint_count: u32::try_from(nodes.len()).unwrap(),
        serving_nodes: nodes.clone(),
        ready_nodes: nodes,
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: Default::default(),
    }))
}

#[test]
fn endpoints_trigger_plan_only_if_address_depends_on_them() {
    let mut local = service("local", "192.0.2.2");
    local.traffic_policy = TrafficPolicy::Local;
    let state = state_after([
        Event::Cluster(ClusterEvent::ServiceUpdated(service("web", "192.0.2.1"))),
        Event::Cluster(ClusterEvent::ServiceUpdated(local)),
        slice("web-1", "web", &["n1", "n2"]),
        slice("local-1", "local", &["n1", "n2"]),
        slice("inner-1", "inner", &["n1"]),
    ]);
    let deleted =
        |name| Event::Cluster(ClusterEvent::EndpointSliceDeleted(ObjectKey::new("shop", name)));
    let without_difference = [
        slice("inner-1", "inner", &[]),
        slice("inner-2", "inner", &["n2"]),
        deleted("inner-1"),
        deleted("unknown"),
        slice("web-1", "web", &["n1"]),
        slice("web-2", "web", &["n3"]),
        slice("local-1", "local", &["n1", "n2"]),
        slice("local-2", "local", &["n2"]),
    ];
    for event in without_difference {
        assert_eq!(state.clone().apply(event.clone()), Affected::Nothing, "{event:?}");
    }
    let with_difference = [
        slice("web-1", "web", &[]),
        slice("web-1", "inner", &["n1"]),
        deleted("web-1"),
        slice("local-1", "local", &["n1"]),
        slice("local-2", "local", &["n3"]),
        deleted("local-1"),
    ];
    for event in with_difference {
        assert_ne!(state.clone().apply(event.clone()), Affected::Nothing, "{event:?}");
    }
}

fn address(interface: &str, ip: &str, owner: AddressOwner) -> HostAddress {
    let (interface, ip) = (InterfaceName(interface.to_owned()), ip.parse().unwrap());
    HostAddress { interface, ip, prefix_len: 32, owner, is_temporary: false, is_permanent: false }
}

#[test]
fn removing_an_interface_removes_only_its_addresses() {
    let here = address("eth0", "192.0.2.1", AddressOwner::ThisProgram);
    let there = address("eth1", "192.0.2.1", AddressOwner::ThisProgram);
    let state = state_after([
        Event::Network(NetworkEvent::AddressUpdated(here.clone())),
        Event::Network(NetworkEvent::AddressUpdated(there.clone())),
        Event::Network(NetworkEvent::InterfaceRemoved(here.interface)),
    ]);
    assert_eq!(state.common.network.addresses(), &BTreeSet::from([there]));
}

#[test]
fn address_has_one_owner_and_is_removed_for_any_owner() {
    let other = address("eth0", "192.0.2.1", AddressOwner::OtherProgram);
    let us = address("eth0", "192.0.2.1", AddressOwner::ThisProgram);
    let mut state = state_after([
        Event::Network(NetworkEvent::AddressUpdated(other.clone())),
        Event::Network(NetworkEvent::AddressUpdated(us.clone())),
    ]);
    assert_eq!(state.common.network.addresses(), &BTreeSet::from([us]));
    state.apply(Event::Network(NetworkEvent::AddressRemoved(other)));
    assert_eq!(state.common.network.addresses(), &BTreeSet::new());
}

#[test]
fn shutdown_is_final() {
    let mut state = state_after(generators::start());
    assert!(!state.common.shutting_down);
    state.apply(Event::ShutdownRequested);
    generators::start().into_iter().for_each(|event| drop(state.apply(event)));
    assert!(state.common.is_synced() && state.common.shutting_down);
}
