//! Tests of the state that the planner keeps between two plans.

use super::bgp::config_for_all_nodes;
use super::*;
use crate::model::bgp_peer::RouterId;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress};
use crate::model::state::ownership::OwnershipEvent;
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use types::kubernetes::{EndpointSlice, ObjectKey, Service};

fn at(millis: u64) -> Time {
    Time::at(Duration::from_millis(millis))
}

#[test]
fn burst_of_events_is_planned_once_and_at_once() {
    let mut planner = Planner::new(config());
    assert_eq!(planner.next_timeout(), None);
    for event in start() {
        assert_eq!(planner.handle_input(at(7), event), []);
    }
    assert_eq!(planner.next_timeout(), Some(at(7)));
    assert_eq!(planner.handle_timeout(at(6)), [], "it is not due yet");
    assert_eq!(planner.handle_timeout(at(8)).len(), 1);
    assert_eq!(planner.handle_timeout(at(9)), [], "nothing has changed since");
}

/// Returns the events after which this node owns and announces the Service `web` since `epoch`.
fn owned(web: &Service, epoch: u64) -> [Event; 4] {
    let (interface, vip) = (InterfaceName("eth0".to_owned()), "192.0.2.1".parse().unwrap());
    let owned = OwnedGroup {
        name: GroupName("lease:kube-system/plndr-svcs-lock".to_owned()),
        epoch: Epoch(epoch),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips: BTreeSet::from([vip]),
        announce_generation: 0,
    };
    let groups = BTreeMap::from([(GroupId::from(&owned.name), owned)]);
    let ownership = Ownership { groups, settled: true, ..Ownership::default() };
    let slice = EndpointSlice {
        key: ObjectKey::new("shop", "web-1"),
        service: web.key.clone(),
        endpoint_count: 1,
        serving_nodes: Box::default(),
        ready_nodes: Box::default(),
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: Default::default(),
    };
    [
        Event::Cluster(ClusterEvent::ServiceUpdated(web.clone())),
        Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)),
        Event::Ownership(OwnershipEvent::OwnershipChanged([(interface.clone(), ownership)].into())),
        Event::Ownership(OwnershipEvent::AnnouncedVipsChanged([(interface, vip)].into())),
    ]
}

#[test]
fn vip_host_is_written_once_per_epoch_and_address_if_wrong() {
    let mut planner = Planner::new(config());
    plan_after(&mut planner, 0, start());
    let web = service("web", "192.0.2.1");
    let update = |planner: &mut Planner, events: Vec<Event>| {
        let mut plan = plan_after(planner, 1, events);
        let update = plan.writes.status_updates.remove(&web.key);
        update.map(|update| (update.ingress.is_some(), update.vip_host.map(|host| host.epoch.0)))
    };
    assert_eq!(update(&mut planner, owned(&web, 7).into()), Some((true, Some(7))));
    assert_eq!(
        update(&mut planner, vec![unrelated()]),
        Some((true, Some(7))),
        "until it is written"
    );
    let written = Event::Cluster(ClusterEvent::VipHostWritten(web.key.clone(), Epoch(7)));
    planner.handle_input(Time::START, written.clone());
    assert_eq!(planner.handle_timeout(Time::at(Duration::from_secs(1))), [], "it leads to no plan");
    assert_eq!(update(&mut planner, vec![unrelated()]), Some((true, None)));
    assert_eq!(update(&mut planner, owned(&web, 8).into()), Some((true, Some(8))));
    let again = [Event::Cluster(ClusterEvent::ServiceDeleted(web.key.clone())), written];
    assert_eq!(
        update(&mut planner, again.into_iter().chain(owned(&web, 7)).collect()),
        Some((true, Some(7)))
    );
}

#[test]
fn name_of_a_former_owner_is_replaced_once_that_node_is_heard_again() {
    let mut planner = Planner::new(config());
    plan_after(&mut planner, 0, start());
    let mut web = service("web", "192.0.2.1");
    web.options.vip_host = Some("n2".to_owned());
    let mut events = Vec::from(owned(&web, 7));
    events.push(Event::Cluster(ClusterEvent::VipHostWritten(web.key.clone(), Epoch(7))));
    let plan = plan_after(&mut planner, 1, events);
    assert_eq!(plan.writes.status_updates[&web.key].vip_host, None, "it may be on another segment");
    let n2 = types::kubernetes::NodeName("n2".to_owned());
    let heard = [(n2, [InterfaceName("eth0".to_owned())].into())].into();
    let event = Event::Cluster(ClusterEvent::HeardNodesChanged(heard));
    let plan = plan_after(&mut planner, 2, vec![event]);
    assert!(plan.writes.status_updates[&web.key].vip_host.is_some());
}

#[test]
fn bgp_identifier_stays_when_its_address_goes() {
    let mut planner = Planner::new(config_for_all_nodes());
    let address = HostAddress {
        interface: InterfaceName("eth0".to_owned()),
        ip: "192.0.2.11".parse().unwrap(),
        prefix_len: 24,
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    };
    let known =
        start().into_iter().chain([Event::Network(NetworkEvent::AddressUpdated(address.clone()))]);
    let before = plan_after(&mut planner, 0, known).routing.peers;
    assert_eq!(before[0].router_id, RouterId("192.0.2.11".parse().unwrap()));
    let after =
        plan_after(&mut planner, 1, [Event::Network(NetworkEvent::AddressRemoved(address))])
            .routing
            .peers;
    assert_eq!(after[0].router_id, before[0].router_id);
}

#[test]
fn status_reports_are_planned_late_and_changes_at_once() {
    let mut planner = Planner::new(config());
    let services = [service("a", "192.0.2.10"), service("b", "192.0.2.11")];
    let known = services.clone().map(ClusterEvent::ServiceUpdated).map(Event::Cluster);
    plan_after(&mut planner, 1, start().into_iter().chain(known));
    // Routes of a process before this one are given up by then.
    plan_after(&mut planner, 999, []);
    assert_eq!(planner.next_timeout(), None);
    let report = |service: &Service, millis| {
        let ip = "192.0.2.99".parse().unwrap();
        let ingress = vec![Ingress { ip, is_vip: true, ports: Vec::new() }];
        let reported = Service { ingress, ..service.clone() };
        (
            Time::at(Duration::from_millis(millis)),
            Event::Cluster(ClusterEvent::ServiceUpdated(reported)),
        )
    };
    for (now, event) in [report(&services[0], 1_000_000), report(&services[1], 1_000_050)] {
        assert_eq!(planner.handle_input(now, event), []);
        assert_eq!(planner.next_timeout(), Some(Time::at(Duration::from_millis(1_000_100))));
    }
    let now = Time::at(Duration::from_millis(1_000_060));
    planner.handle_input(
        now,
        Event::Cluster(ClusterEvent::ServiceUpdated(service("b", "192.0.2.12"))),
    );
    assert_eq!(planner.next_timeout(), Some(now), "an address that clients wait for");
}

#[test]
fn written_vip_host_is_planned_late() {
    let mut planner = Planner::new(config());
    let mut web = service("web", "192.0.2.10");
    let known = Event::Cluster(ClusterEvent::ServiceUpdated(web.clone()));
    plan_after(&mut planner, 1, start().into_iter().chain([known]));
    plan_after(&mut planner, 999, []);
    web.options.vip_host = Some("n2".to_owned());
    planner.handle_input(at(1_000_000), Event::Cluster(ClusterEvent::ServiceUpdated(web)));
    assert_eq!(planner.next_timeout(), Some(at(1_000_100)));
}

#[test]
fn name_is_looked_up_often_only_by_the_owner_or_until_the_status_agrees() {
    use crate::planner::features::FeatureEvent;
    let mut planner = Planner::new(config());
    let with_status = |last: u8| Service {
        ingress: vec![Ingress { ip: [192, 0, 2, last].into(), is_vip: true, ports: Vec::new() }],
        ..service("web", "web.example")
    };
    let updated = |service| Event::Cluster(ClusterEvent::ServiceUpdated(service));
    let answer = [("web.example".to_owned(), Ok(["192.0.2.1".parse().unwrap()].into()))];
    let resolved = Event::Feature(FeatureEvent::ServiceNames(answer.into()));
    let pending = service("web", "web.example");
    let first = start().into_iter().chain([endpoint(&pending), updated(pending), resolved]);
    let steps = [
        (first.collect(), true, "no status yet"),
        (vec![updated(with_status(1))], false, "another node has written this answer"),
        (vec![updated(with_status(2))], true, "another node has a newer answer"),
        (owned(&with_status(1), 1).to_vec(), true, "this node is the owner"),
    ];
    for ((events, is_frequent, why), second) in steps.into_iter().zip((10..).step_by(10)) {
        for event in events {
            planner.handle_input(at(second * 1_000), event);
        }
        let names =
            planner.handle_timeout(at(second * 1_000 + 500)).pop().unwrap().features.dns_names;
        assert_eq!((names.all.len(), names.frequent.len()), (1, is_frequent.into()), "{why}");
    }
}
