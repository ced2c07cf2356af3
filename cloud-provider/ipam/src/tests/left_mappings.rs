//! Addresses to which a router may still forward the ports of a Service that has gone.

use super::cluster::{IpamFixture, annotated, port, service};
use crate::state::event::Event;
use std::time::Duration;
use types::kubernetes::{Service, ServiceKey};
use types::port_mapping::PortMappingOptions;
use types::state_machine::Time;

const POOLS: [(&str, &str); 1] = [("range-global", "10.0.0.1-10.0.0.3")];
const RECORD: &str = "10.0.0.1:80/TCP PCP 80";
/// The time at which the Service leaves its address, in seconds.
const LEFT_AT: u64 = 10_000;

fn at(seconds: u64) -> Time {
    Time::at(Duration::from_secs(seconds))
}

/// Returns a cluster in which `shop/web` has the first address, and this record.
fn mapped(pools: &[(&str, &str)], record: &str, lease: Option<&str>) -> (IpamFixture, ServiceKey) {
    let mut fixture = IpamFixture::with_pools(pools);
    let web = fixture.store(service("shop", "web"));
    fixture.settle();
    let options = PortMappingOptions {
        requested: true,
        lease: lease.map(str::to_owned),
        allow_other_port: false,
        record: record.to_owned(),
    };
    fixture.edit(&web, |service| service.options.port_mapping = Some(Box::new(options)));
    fixture.settle();
    fixture.ipam.set_time(at(LEFT_AT));
    (fixture, web)
}

fn delete(fixture: &mut IpamFixture, key: &ServiceKey) {
    fixture.cluster.services.remove(key);
    fixture.ipam.apply(Event::ServiceDeleted(key.clone()));
    fixture.settle();
}

fn after_deletion(record: &str, lease: Option<&str>) -> IpamFixture {
    let (mut fixture, web) = mapped(&POOLS, record, lease);
    delete(&mut fixture, &web);
    fixture
}

#[test]
fn address_is_chosen_only_when_the_pool_has_no_other() {
    let mut fixture = after_deletion(RECORD, None);
    for (name, address) in [("a", "10.0.0.2"), ("b", "10.0.0.3"), ("c", "10.0.0.1")] {
        assert_eq!(fixture.serve(service("admin", name)), address);
    }
}

#[test]
fn address_is_chosen_last_in_descending_order_too() {
    let pools = [("range-global", "10.0.0.254-10.0.1.1"), ("search-order", "desc")];
    let (mut fixture, web) = mapped(&pools, "10.0.1.1:80/TCP PCP 80", None);
    delete(&mut fixture, &web);
    assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.254");
    assert_eq!(fixture.serve(service("admin", "b")), "10.0.1.1");
}

#[test]
fn address_is_passed_over_for_as_long_as_the_lease_lasts() {
    for (lease, seconds) in
        [(None, 3_600), (Some("soon"), 3_600), (Some("2h"), 7_200), (Some("5s"), 120)]
    {
        let mut fixture = after_deletion(RECORD, lease);
        fixture.ipam.set_time(at(LEFT_AT + seconds - 1));
        assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.2", "{lease:?}");
        fixture.ipam.set_time(at(LEFT_AT + seconds));
        assert_eq!(fixture.serve(service("admin", "b")), "10.0.0.1", "{lease:?}");
    }
}

#[test]
fn permanent_mapping_does_not_end() {
    for (record, lease) in [(RECORD, Some("0")), ("10.0.0.1:80/TCP UPnP 80 permanent", None)] {
        let mut fixture = after_deletion(record, lease);
        fixture.ipam.set_time(at(1_000_000_000));
        assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.2", "{record}");
    }
}

#[test]
fn request_and_service_of_the_same_name_get_the_address() {
    for next in [annotated("admin", "a", "10.0.0.1"), service("shop", "web")] {
        assert_eq!(after_deletion(RECORD, None).serve(next), "10.0.0.1");
    }
    assert_eq!(after_deletion(RECORD, None).serve(service("admin", "web")), "10.0.0.2");
}

#[test]
fn record_counts_only_for_an_address_that_its_service_had() {
    for record in ["", "text", "10.0.0.2:80/TCP PCP 80"] {
        let mut fixture = after_deletion(record, None);
        assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.1", "{record}");
        assert_eq!(fixture.serve(service("admin", "b")), "10.0.0.2", "{record}");
    }
}

#[test]
fn address_that_a_service_leaves_for_another_is_chosen_last_too() {
    let (mut fixture, web) = mapped(&POOLS, RECORD, None);
    fixture.edit(&web, |service| service.loadbalancer_ips = Some("10.0.0.3".to_owned()));
    fixture.settle();
    assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.2");
    assert_eq!(fixture.serve(service("admin", "b")), "10.0.0.1");
}

#[test]
fn address_that_others_still_share_is_joined_last() {
    let pools = [("range-global", "10.0.0.1-10.0.0.2"), ("allow-share-global", "true")];
    let (mut fixture, web) = mapped(&pools, RECORD, None);
    let mail = Service { ports: vec![port(25)], ..service("shop", "mail") };
    assert_eq!(fixture.serve(mail), "10.0.0.1");
    delete(&mut fixture, &web);
    assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.2");
    assert_eq!(fixture.serve(service("admin", "b")), "10.0.0.1");
}

#[test]
fn addresses_that_end_first_are_forgotten_beyond_the_limit() {
    let (mut fixture, web) = mapped(&[("cidr-global", "10.0.0.0/20")], RECORD, Some("10m"));
    let mut other = fixture.service(&web).clone();
    delete(&mut fixture, &web);
    for number in 0..1_024 {
        let vip = format!("10.1.{}.{}", number / 200, number % 200 + 1);
        let record = format!("{vip}:80/TCP PCP 80");
        other.options.port_mapping =
            Some(Box::new(PortMappingOptions { record, ..Default::default() }));
        fixture.ipam.left_mappings.on_release(&other, vip.parse().unwrap());
    }
    assert_eq!(fixture.serve(service("admin", "a")), "10.0.0.1");
}
