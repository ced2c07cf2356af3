//! Addresses that turn out to be another host's.

use super::cluster::{IpamFixture, annotated, dual_stack, pools_seen, service};
use types::kubernetes::{Ingress, Service, ServiceKey};
use types::ready::{Problem, Ready, occupied_message};
use types::reason::Reason;

const POOLS: [(&str, &str); 1] = [("range-global", "10.0.0.1-10.0.0.3,fd00::1-fd00::3")];

/// A node finds another host at `address`, and leaves the status of the Service `key` empty.
fn find_host(fixture: &mut IpamFixture, key: &ServiceKey, address: &str) {
    let problem =
        Problem::new(Reason::AddressConflict, &occupied_message(address.parse().unwrap()));
    fixture.edit(key, |service| {
        service.ingress.clear();
        service
            .conditions
            .get_or_insert_default()
            .set_ready(Some(Ready::NotAnnounced(Box::new(problem))));
    });
    fixture.settle();
}

fn served(pools: &[(&str, &str)], web: Service) -> (IpamFixture, ServiceKey) {
    let mut fixture = IpamFixture::with_pools(pools);
    let key = fixture.store(web);
    fixture.settle();
    (fixture, key)
}

#[test]
fn chosen_address_is_replaced_and_passed_over_until_it_is_forgotten() {
    let (mut fixture, web) = served(&POOLS, service("shop", "web"));
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.2");
    assert_eq!(fixture.service(&web).load_balancer_ip.as_deref(), Some("10.0.0.2"));
    find_host(&mut fixture, &web, "10.0.0.2");
    assert_eq!(fixture.addresses(&web), "10.0.0.3");

    let mail = fixture.store(service("shop", "mail"));
    let message = &fixture.settle().refusals[&mail].message;
    assert!(message.ends_with("Other hosts answer for 10.0.0.1, 10.0.0.2"), "{message}");
    assert_eq!(fixture.serve(annotated("shop", "fixed", "10.0.0.2")), "10.0.0.2");
    assert_eq!(fixture.plan().refusals.len(), 1, "a request for it is not refused");

    fixture.ipam.forget_occupied_addresses();
    fixture.settle();
    assert_eq!(fixture.addresses(&mail), "10.0.0.1");
}

#[test]
fn other_family_and_the_order_stay() {
    let (mut fixture, web) = served(&POOLS, dual_stack(service("shop", "web")));
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.2,fd00::1");
}

#[test]
fn address_stays_if_it_was_requested_or_in_the_status_or_chosen_before_a_restart() {
    let (mut fixture, web) = served(&POOLS, annotated("shop", "web", "10.0.0.1"));
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.1");

    let (mut fixture, web) = served(&POOLS, service("shop", "web"));
    let entry = Ingress { ip: "10.0.0.1".parse().unwrap(), is_vip: true, ports: Vec::new() };
    fixture.edit(&web, |service| service.ingress = vec![entry]);
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.1");

    let (mut fixture, web) = served(&POOLS, service("shop", "web"));
    fixture.restart(&POOLS);
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.1");
}

#[test]
fn only_address_stays_until_the_pool_has_another() {
    let (mut fixture, web) = served(&[("range-global", "10.0.0.1")], service("shop", "web"));
    find_host(&mut fixture, &web, "10.0.0.1");
    assert_eq!(fixture.addresses(&web), "10.0.0.1");
    fixture.ipam.forget_occupied_addresses();
    fixture.settle();
    fixture.ipam.apply(pools_seen(&POOLS));
    fixture.settle();
    assert_eq!(fixture.addresses(&web), "10.0.0.2");
}

#[test]
fn removing_both_fields_gives_another_address_in_place_of_an_occupied_one() {
    for restarts in [false, true] {
        let (mut fixture, web) = served(&POOLS, annotated("shop", "web", "10.0.0.1"));
        find_host(&mut fixture, &web, "10.0.0.1");
        fixture.edit(&web, |service| service.loadbalancer_ips = None);
        if restarts {
            fixture.restart(&POOLS);
        }
        fixture.settle();
        assert_eq!(fixture.addresses(&web), "10.0.0.2", "restarts: {restarts}");
    }
}
