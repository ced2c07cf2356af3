//! A restart of the provider changes no decision about an edit.

use super::cluster::{IpamFixture, allocation, annotated, metallb, service, with_label};
use types::kubernetes::{Service, ServiceKey};
use types::ready::Ready;

const POOLS: &[(&str, &str)] = &[
    ("pool-public", "addresses: 10.0.1.1-10.0.1.9\nservices: [tier=public]"),
    ("pool-inner", "addresses: 10.0.2.1-10.0.2.9"),
];

fn remove_both_fields(service: &mut Service) {
    service.loadbalancer_ips = None;
    service.load_balancer_ip = None;
}

/// Checks that `web` has `expected` after the edits of `history`, whether or not a provider saw them.
fn assert_alike(expected: &str, history: impl Fn(&mut IpamFixture, &ServiceKey)) {
    for restarts in [false, true] {
        let (mut fixture, web) = (IpamFixture::with_pools(POOLS), ServiceKey::new("shop", "web"));
        history(&mut fixture, &web);
        if restarts {
            fixture.restart(POOLS);
        }
        fixture.settle();
        assert_eq!(fixture.addresses(&web), expected, "restarts: {restarts}");
    }
}

#[test]
fn service_without_both_fields_keeps_an_address_that_is_not_in_its_status() {
    assert_alike("10.0.2.7", |fixture, web| {
        fixture.serve(annotated("shop", "web", "10.0.2.7"));
        fixture.edit(web, remove_both_fields);
    });
}

#[test]
fn withdrawn_request_of_another_service_takes_no_address_away() {
    assert_alike("10.0.2.7", |fixture, web| {
        fixture.serve(annotated("shop", "web", "10.0.2.7"));
        fixture.report(web, Ready::Announced);
        let mut rival = service("shop", "zz");
        allocation(&mut rival).metallb_ips = Some(metallb("loadBalancerIPs", "10.0.2.7"));
        let rival = fixture.store(rival);
        fixture.settle();
        fixture.edit(web, remove_both_fields);
        fixture.edit(&rival, |rival| allocation(rival).metallb_ips = None);
    });
}

#[test]
fn announced_address_stays_although_its_pool_no_longer_admits_the_service() {
    assert_alike("10.0.1.7", |fixture, web| {
        let mut asking = with_label(service("shop", "web"), "tier", "public");
        allocation(&mut asking).metallb_ips = Some(metallb("loadBalancerIPs", "10.0.1.7"));
        fixture.serve(asking);
        fixture.report(web, Ready::Announced);
        fixture.edit(web, |service| service.options.labels = Default::default());
        fixture.settle();
        fixture.edit(web, remove_both_fields);
    });
}
