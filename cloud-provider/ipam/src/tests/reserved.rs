//! Addresses of nodes and of the control plane.

use crate::state::event::Event;
use crate::state::free_addresses::Reserver;
use crate::state::plan::Plan;
use crate::tests::cluster::{IpamFixture, annotated, reason, service};
use types::kubernetes::{Ingress, Service};
use types::reason::Reason;
use types::status_conditions::StatusConditions;

const POOL: &[(&str, &str)] = &[("range-global", "10.0.0.1-10.0.0.2")];

fn node(addresses: &[&str]) -> Event {
    let addresses = addresses.iter().map(|ip| ip.parse().unwrap()).collect();
    Event::ReservedAddressesChanged(Reserver::Node("n1".to_owned()), addresses)
}

#[test]
fn node_address_is_never_assigned() {
    let mut fixture = IpamFixture::with_pools(POOL);
    fixture.ipam.apply(node(&["10.0.0.1", "10.0.0.9"]));
    let first = fixture.store(service("shop", "a"));
    let late = fixture.store(service("shop", "b"));
    let plan = fixture.settle();
    assert_eq!(fixture.addresses(&first), "10.0.0.2");
    assert_eq!(
        plan.refusals[&late].to_string(),
        "Exhausted: range-global has 2 of 2 IPv4 addresses in use, 1 of them by nodes and the control plane: add addresses to it, or delete a Service that uses one"
    );
    fixture.ipam.apply(node(&[]));
    assert_eq!(fixture.settle(), Plan::default());
    assert_eq!(fixture.addresses(&late), "10.0.0.1");
}

#[test]
fn request_for_a_node_address_is_refused_with_its_owner() {
    let mut fixture = IpamFixture::with_pools(POOL);
    fixture.ipam.apply(node(&["192.0.2.1"]));
    let key = fixture.store(annotated("shop", "web", "192.0.2.1"));
    assert_eq!(
        fixture.settle().refusals[&key].to_string(),
        r#"StaticConflict: 192.0.2.1 belongs to node n1: request another address, or none. For another address from the pool, run: kubectl patch service web -n shop -p '{"metadata":{"annotations":{"kube-vip.io/loadbalancerIPs":null}},"spec":{"loadBalancerIP":null}}'"#
    );
    fixture.ipam.apply(node(&["192.0.2.2"]));
    assert_eq!(fixture.settle(), Plan::default());
}

#[test]
fn service_keeps_the_address_of_a_new_node_with_a_warning() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.ipam.apply(node(&["10.0.0.1"]));
    let plan = fixture.settle();
    assert_eq!(
        (reason(&plan, &key), fixture.addresses(&key)),
        (Some(Reason::StaticConflict), "10.0.0.1")
    );
}

fn announce(service: &mut Service) {
    let ip = "10.0.0.1".parse().unwrap();
    service.ingress = vec![Ingress { ip, is_vip: true, ports: service.ports.clone() }];
}

#[test]
fn announced_address_that_a_node_lists_is_refused_only_once_it_has_left_the_status() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.edit(&key, announce);
    fixture.ipam.apply(node(&["10.0.0.1"]));
    assert_eq!(fixture.settle(), Plan::default());
    fixture.restart(POOL);
    fixture.ipam.apply(node(&["10.0.0.1"]));
    assert_eq!(fixture.settle(), Plan::default());
    let other = fixture.store(annotated("tenant", "web", "10.0.0.1"));
    let refusals = fixture.settle().refusals;
    assert!(refusals[&other].to_string().contains("belongs to node n1"));
    fixture.edit(&key, |service| service.ingress.clear());
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::StaticConflict));
}

#[test]
fn address_of_a_node_is_adopted_from_a_status_only_if_that_node_calls_it_a_vip() {
    for (named, expected) in [("n1", "10.0.0.1"), ("n2", "10.0.0.2")] {
        let mut fixture = IpamFixture::with_pools(POOL);
        fixture.ipam.apply(node(&["10.0.0.1"]));
        let mut web = service("shop", "web");
        announce(&mut web);
        let used_by_nodes = vec![(named.to_owned(), "10.0.0.1".parse().unwrap())];
        web.conditions = Some(Box::new(StatusConditions { used_by_nodes, ..Default::default() }));
        assert_eq!(fixture.serve(web), expected);
    }
}

#[test]
fn unwritten_decision_yields_to_a_node() {
    let mut fixture = IpamFixture::with_pools(POOL);
    let key = fixture.store(service("shop", "web"));
    fixture.plan();
    fixture.ipam.apply(node(&["10.0.0.1"]));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.2");
}

#[test]
fn address_reserved_twice_is_free_after_both_release_it() {
    let mut fixture = IpamFixture::with_pools(&[("range-global", "10.0.0.1")]);
    fixture.ipam.apply(node(&["10.0.0.1"]));
    let servers = |ips: &[&str]| {
        let ips = ips.iter().map(|ip| ip.parse().unwrap()).collect();
        Event::ReservedAddressesChanged(Reserver::ApiServers("kubernetes".to_owned()), ips)
    };
    fixture.ipam.apply(servers(&["10.0.0.1"]));
    let key = fixture.store(service("shop", "web"));
    fixture.ipam.apply(node(&[]));
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::Exhausted));
    fixture.ipam.apply(servers(&[]));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.1");
}
