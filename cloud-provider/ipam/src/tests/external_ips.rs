//! `spec.externalIPs` as the weakest request for an address.

use super::cluster::{IpamFixture, annotated, dual_stack, pools_seen, reason, replace, service};
use crate::state::Isolation;
use crate::state::event::Event;
use crate::state::free_addresses::Reserver;
use crate::state::plan::Plan;
use crate::tests::cluster::port;
use types::kubernetes::{Ingress, Service, ServiceKey, ServiceType};
use types::reason::Reason;
use types::source_ranges::SourceRanges;

const POOLS: [(&str, &str); 3] = [
    ("range-global", "10.0.0.1-10.0.0.9,fd00::1-fd00::9"),
    ("range-lab", "10.1.0.1-10.1.0.9"),
    ("pool-mail", "{addresses: 10.2.0.0/29, namespaces: [mail]}"),
];

fn set_external_ips(service: &mut Service, list: &str) {
    service.options.external_ips = list.split(',').flat_map(str::parse).collect();
}

fn with_external_ips(mut service: Service, list: &str) -> Service {
    set_external_ips(&mut service, list);
    service
}

fn gateway(list: &str) -> Service {
    with_external_ips(service("shop", "gateway"), list)
}

#[test]
fn address_counts_only_inside_a_pool_that_admits_the_service() {
    for (listed, expected) in [
        ("10.0.0.7", "10.0.0.7"),
        ("192.0.2.1,10.0.0.7", "10.0.0.7"),
        ("192.0.2.1", "10.0.0.1"),
        ("10.1.0.7", "10.0.0.1"),
        ("10.2.0.2", "10.0.0.1"),
    ] {
        assert_eq!(IpamFixture::with_pools(&POOLS).serve(gateway(listed)), expected, "{listed}");
    }
    let both = dual_stack(gateway("10.0.0.7,fd00::7"));
    assert_eq!(IpamFixture::with_pools(&POOLS).serve(both), "10.0.0.7,fd00::7");
}

#[test]
fn every_other_request_takes_precedence() {
    let by_annotation = annotated("shop", "gateway", "10.0.0.3");
    let by_spec =
        Service { load_balancer_ip: Some("10.0.0.3".to_owned()), ..service("shop", "gateway") };
    for stronger in [by_annotation, by_spec] {
        let mut fixture = IpamFixture::with_pools(&POOLS);
        assert_eq!(fixture.serve(with_external_ips(stronger, "10.0.0.7")), "10.0.0.3");
    }
}

#[test]
fn request_takes_nothing_from_a_holder_and_gets_an_address_of_its_pool() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let holder = fixture.store(service("shop", "web"));
    fixture.settle();
    let late = fixture.store(gateway("10.0.0.1"));
    let plan = fixture.settle();
    assert!(
        plan.refusals.is_empty() && plan.unmet_requests[&late].contains("shop/web"),
        "{plan:?}"
    );
    fixture.restart(&POOLS);
    assert_eq!(reason(&fixture.settle(), &holder), None);
    assert_eq!((fixture.addresses(&holder), fixture.addresses(&late)), ("10.0.0.1", "10.0.0.2"));

    fixture.edit(&holder, |holder| holder.deleting = true);
    fixture.settle();
    assert_eq!(fixture.addresses(&late), "10.0.0.2");
}

#[test]
fn listed_address_is_not_chosen_for_another_service() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    fixture.serve(with_external_ips(annotated("shop", "gateway", "10.0.0.3"), "10.0.0.1"));
    assert_eq!(fixture.serve(service("shop", "web")), "10.0.0.2");
}

#[test]
fn edit_of_the_field_moves_the_service() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let key = fixture.store(service("shop", "gateway"));
    fixture.settle();
    for listed in ["10.0.0.7", "10.0.0.8"] {
        fixture.edit(&key, |gateway| set_external_ips(gateway, listed));
        assert_eq!(reason(&fixture.settle(), &key), None);
        assert_eq!(fixture.addresses(&key), listed);
    }
}

/// A controller that applies its whole Service again removes what the provider has written.
#[test]
fn service_that_is_written_again_keeps_its_address_unless_the_field_differs() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let key = fixture.store(gateway("10.0.0.7"));
    fixture.settle();
    for listed in ["10.0.0.7", "10.0.0.8"] {
        write_status(&mut fixture, &key);
        fixture.edit(&key, |stored| replace(stored, gateway(listed)));
        fixture.settle();
        assert_eq!(fixture.addresses(&key), listed);
    }
}

fn write_status(fixture: &mut IpamFixture, key: &ServiceKey) {
    let ip = fixture.addresses(key).parse().unwrap();
    fixture.edit(key, |it| it.ingress = vec![Ingress { ip, is_vip: true, ports: Vec::new() }]);
}

#[test]
fn service_of_an_earlier_version_keeps_its_address() {
    // 0.4.0 wrote the same for a Service with the field as for one without, and no record.
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let key = fixture.store(service("shop", "gateway"));
    fixture.settle();
    let mut stored = fixture.service(&key).clone();
    stored.options.allocation_record = None;
    fixture.cluster.store(with_external_ips(stored, "10.0.0.7"));

    fixture.restart(&POOLS);
    let plan = fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.1");
    assert!(format!("{:?}", plan.unmet_requests[&key]).contains("spec.externalIPs requests"));
}

#[test]
fn typing_error_in_the_pool_gives_no_other_address() {
    let mut fixture = IpamFixture::with_pools(&[POOLS[0], ("pool-a", "addresses: 10.3.0.0/2x")]);
    let key = fixture.store(gateway("10.3.0.2"));
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::PoolSyntax));
    fixture.ipam.apply(pools_seen(&[POOLS[0], ("pool-a", "addresses: 10.3.0.0/29")]));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.3.0.2");
}

#[test]
fn limit_of_addresses_applies() {
    let listed: Vec<_> = (1..200).map(|host| format!("10.0.0.{host}")).collect();
    let mut fixture = IpamFixture::with_pools(&[("cidr-global", "10.0.0.0/24")]);
    let key = fixture.store(gateway(&listed.join(",")));
    assert_eq!(reason(&fixture.settle(), &key), Some(Reason::LimitExceeded));
}

#[test]
fn address_of_another_service_is_reported_for_as_long_as_that_has_it() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let inner =
        fixture.store(Service { kind: ServiceType::Other, ..gateway("203.0.113.1,10.0.0.1") });
    assert_eq!(fixture.settle(), Plan::default());
    let holder = fixture.store(service("shop", "web"));
    assert!(
        fixture.settle().unsafe_external_ips[&inner]
            .contains("10.0.0.1, which belongs to Service shop/web")
    );
    fixture.edit(&holder, |holder| holder.deleting = true);
    assert_eq!(fixture.settle(), Plan::default());
}

#[test]
fn address_of_a_node_is_reported_only_on_a_port_that_the_node_needs() {
    let node = || Reserver::Node("n1".to_owned());
    for (reserver, number, is_reported) in [
        (node(), 80, false),
        (node(), 10250, true),
        (Reserver::ControlPlaneVip, 80, false),
        (Reserver::ControlPlaneVip, 6443, true),
    ] {
        let mut fixture = IpamFixture::with_pools(&POOLS);
        fixture.serve(Service { ports: vec![port(number)], ..gateway("192.0.2.1") });
        fixture.ipam.apply(Event::ReservedAddressesChanged(
            reserver,
            ["192.0.2.1".parse().unwrap()].into(),
        ));
        assert_eq!(fixture.settle().unsafe_external_ips.len(), usize::from(is_reported));
    }
}

#[test]
fn source_ranges_beside_the_field_are_reported_where_no_port_filter_enforces_them() {
    let mut fixture = IpamFixture::with_pools(&POOLS);
    let key = fixture.store(gateway("10.0.0.7"));
    assert_eq!(fixture.settle(), Plan::default());
    let ranges = SourceRanges::parse(&["198.51.100.0/24".to_owned()], None);
    fixture.edit(&key, |service| service.options.source_ranges = ranges.clone().map(Box::new));
    assert_eq!(fixture.settle(), Plan::default(), "kube-vip announces that address for it");
    fixture.edit(&key, |service| set_external_ips(service, "203.0.113.7"));
    assert!(fixture.settle().unsafe_external_ips[&key].contains("loadBalancerSourceRanges"));
}

#[test]
fn free_port_on_the_address_of_another_service_is_reported_only_with_tenants() {
    for has_tenants in [false, true] {
        let mut fixture = IpamFixture::with_pools(&POOLS);
        if has_tenants {
            fixture.ipam.isolation = Isolation::WithPools;
        }
        let holder = fixture.store(service("shop", "web"));
        fixture.settle();
        let inner = fixture.store(Service {
            kind: ServiceType::Other,
            ports: vec![port(25)],
            ..gateway("10.0.0.1")
        });
        assert_eq!(fixture.settle().unsafe_external_ips.contains_key(&inner), has_tenants);
        fixture.edit(&holder, |holder| holder.ports = vec![port(25)]);
        assert!(fixture.settle().unsafe_external_ips[&inner].contains("shop/web"));
    }
}
