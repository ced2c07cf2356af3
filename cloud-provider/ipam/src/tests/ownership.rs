//! Ownership of addresses: a Service keeps its address whatever changes in other Services or fields.

use crate::reconcile::reconcile;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::free_addresses::Reserver;
use crate::tests::cluster::{
    IpamFixture, annotated, mark_all_listed, pools_seen, port, reason, replace, service,
};
use std::collections::BTreeSet;
use types::address::Family;
use types::annotations::CLEANUP_FINALIZER;
use types::kubernetes::{FamilyPolicy, Ingress, ResourceVersion, Service, ServiceKey};
use types::reason::Reason;

const POOLS: &[(&str, &str)] = &[("range-global", "10.0.0.1-10.0.0.4,2001:db8::1-2001:db8::4")];

/// Returns a managed Service, with label and finalizer.
fn managed(service: Service, version: &str) -> Service {
    let finalizers = vec![CLEANUP_FINALIZER.to_owned()];
    let version = ResourceVersion(version.to_owned());
    Service { is_managed: true, finalizers, version, uid: service.key.to_string(), ..service }
}

fn announce(service: &mut Service, address: &str) {
    service.ingress =
        vec![Ingress { ip: address.parse().unwrap(), is_vip: true, ports: service.ports.clone() }];
}

fn node() -> Reserver {
    Reserver::Node("n1".to_owned())
}

#[test]
fn equivalent_spec_keeps_the_address() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let families = vec![Family::V4, Family::V6];
    let family_policy = FamilyPolicy::RequireDualStack;
    let key = fixture.store(Service { families, family_policy, ..service("shop", "web") });
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.1,2001:db8::1");
    fixture.edit(&key, |service| service.load_balancer_ip = Some(" 10.0.0.1 , ".to_owned()));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.1,2001:db8::1");
}

#[test]
fn label_without_annotation_claims_no_used_address() {
    let spec = Some("10.0.0.1".to_owned());
    let mut fixture = IpamFixture::default();
    let asks = managed(Service { load_balancer_ip: spec, ..service("shop", "a") }, "1");
    let asks = fixture.store(asks);
    let has = fixture.store(managed(annotated("shop", "b", "10.0.0.1"), "2"));
    fixture.ipam.apply(pools_seen(POOLS));
    mark_all_listed(&mut fixture.ipam);
    let plan = fixture.settle();
    assert_eq!(reason(&plan, &asks), Some(Reason::StaticConflict));
    assert_eq!((reason(&plan, &has), fixture.addresses(&has)), (None, "10.0.0.1"));
}

#[test]
fn announced_service_wins_among_managed_ones() {
    let mut announced = managed(annotated("shop", "b", "10.0.0.1"), "2");
    announce(&mut announced, "10.0.0.1");
    let edited = managed(annotated("shop", "a", "10.0.0.1"), "1");
    let mut ipam = IpamState::new(None);
    ipam.apply(Event::ServiceUpdated(edited.clone()));
    ipam.apply(Event::ServiceUpdated(announced.clone()));
    mark_all_listed(&mut ipam);
    let plan = reconcile(&mut ipam).clone();
    assert_eq!(reason(&plan, &edited.key), Some(Reason::StaticConflict));
    assert_eq!(reason(&plan, &announced.key), None);
}

/// `shop/b` has an address on port 80, `shop/a` requests the same one on port 443.
fn two_on_one_address() -> (IpamFixture, ServiceKey, ServiceKey) {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let b = fixture.store(service("shop", "b"));
    fixture.settle();
    let ports = vec![port(443)];
    let a = fixture.store(Service { ports, ..annotated("shop", "a", fixture.addresses(&b)) });
    (fixture, a, b)
}

#[test]
fn service_moving_to_a_used_port_is_refused() {
    let (mut fixture, a, b) = two_on_one_address();
    fixture.settle();
    fixture.edit(&a, |service| service.ports = vec![port(80)]);
    let plan = fixture.plan();
    assert_eq!(reason(&plan, &a), Some(Reason::StaticConflict));
    assert_eq!(reason(&plan, &b), None);
}

#[test]
fn unwritten_decision_claims_no_other_port() {
    let (mut fixture, a, b) = two_on_one_address();
    assert!(fixture.plan().writes.contains_key(&a));
    fixture.edit(&a, |service| service.ports = vec![port(80)]);
    let plan = fixture.plan();
    assert_eq!(reason(&plan, &a), Some(Reason::StaticConflict));
    assert_eq!(reason(&plan, &b), None);
}

#[test]
fn old_address_stays_held_until_it_is_removed() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let leaves = fixture.store(service("shop", "b"));
    fixture.settle();
    fixture.edit(&leaves, |service| service.load_balancer_ip = Some("10.0.0.4".to_owned()));
    let plan = fixture.plan();
    let write = plan.writes[&leaves].clone();
    let asks = fixture.store(annotated("shop", "a", "10.0.0.1"));
    assert_eq!(reason(&fixture.plan(), &asks), Some(Reason::StaticConflict));
    let event = fixture.cluster.write(&leaves, &write).unwrap();
    fixture.ipam.apply(event);
    fixture.settle();
    assert_eq!(fixture.addresses(&leaves), "10.0.0.4");
    assert!(fixture.service(&asks).is_managed);
}

#[test]
fn write_in_flight_holds_an_address_that_a_node_gets() {
    let mut fixture = IpamFixture::with_pools(&[("range-global", "10.0.0.1-10.0.0.1")]);
    let first = fixture.store(service("shop", "b"));
    let under_way = fixture.plan().writes[&first].clone();
    fixture.ipam.apply(Event::ReservedAddressesChanged(
        node(),
        BTreeSet::from(["10.0.0.1".parse().unwrap()]),
    ));
    fixture.plan();
    fixture.ipam.apply(Event::ReservedAddressesChanged(node(), BTreeSet::new()));
    let second = fixture.store(service("shop", "a"));
    let plan = fixture.plan();
    let event = fixture.cluster.write(&first, &under_way).unwrap();
    fixture.ipam.apply(event);
    if let Some(write) = plan.writes.get(&second) {
        fixture.ipam.apply(fixture.cluster.write(&second, write).unwrap());
    }
    fixture.settle();
    assert_eq!((fixture.addresses(&first), fixture.addresses(&second)), ("10.0.0.1", ""));
}

#[test]
fn second_family_that_was_planned_but_never_written_is_not_held_for_ever() {
    let mut fixture =
        IpamFixture::with_pools(&[("range-global", "10.0.0.1-10.0.0.1,2001:db8::1-2001:db8::1")]);
    let reserve =
        || Event::ReservedAddressesChanged(node(), BTreeSet::from(["10.0.0.1".parse().unwrap()]));
    let release = || Event::ReservedAddressesChanged(node(), BTreeSet::new());
    fixture.ipam.apply(reserve());
    let families = vec![Family::V6, Family::V4];
    let family_policy = FamilyPolicy::PreferDualStack;
    let key = fixture.store(Service { families, family_policy, ..service("shop", "web") });
    fixture.settle();
    fixture.ipam.apply(release());
    assert!(fixture.plan().writes.contains_key(&key));
    fixture.ipam.apply(reserve());
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "2001:db8::1");
    fixture.ipam.apply(release());
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "2001:db8::1,10.0.0.1");
}

#[test]
fn new_leader_leaves_a_replaced_service_its_address_beside_a_refused_one() {
    let (mut fixture, a, b) = two_on_one_address();
    fixture.settle();
    fixture.edit(&b, |service| announce(service, "10.0.0.1"));
    fixture.edit(&a, |service| service.ports = vec![port(80)]);
    fixture.settle();
    fixture.edit(&b, |replaced| replace(replaced, service("shop", "b")));
    fixture.restart(POOLS);
    assert_eq!(reason(&fixture.settle(), &a), Some(Reason::StaticConflict));
    assert_eq!(fixture.addresses(&b), "10.0.0.1");
}

#[test]
fn new_leader_refuses_nothing_while_statuses_lag_behind_a_swap() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let a = fixture.store(annotated("shop", "a", "10.0.0.1"));
    let b = fixture.store(annotated("shop", "b", "10.0.0.2"));
    fixture.settle();
    fixture.edit(&a, |service| announce(service, "10.0.0.2"));
    fixture.edit(&b, |service| announce(service, "10.0.0.1"));
    fixture.restart(POOLS);
    assert!(fixture.settle().refusals.is_empty());
}

#[test]
fn new_leader_leaves_an_ignored_service_its_address() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let owner = fixture.store(service("shop", "b"));
    fixture.settle();
    fixture.edit(&owner, |service| service.ignored = true);
    let rival = fixture.store(annotated("shop", "a", "10.0.0.1"));
    fixture.edit(&rival, |service| announce(service, "10.0.0.1"));
    fixture.restart(POOLS);
    let plan = fixture.settle();
    assert_eq!(
        (reason(&plan, &owner), reason(&plan, &rival)),
        (None, Some(Reason::StaticConflict))
    );
}
