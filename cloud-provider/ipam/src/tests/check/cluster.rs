//! The effect of a ConfigMap on the Services of a cluster.

use super::{data, expected, rules_and_messages};
use crate::report::check_config_map::validate;
use crate::report::findings::Rule;
use crate::report::snapshot::Snapshot;
use crate::state::event::Event;
use crate::state::free_addresses::Reserver;
use crate::tests::cluster::{annotated, pools_seen, service};
use types::kubernetes::{FamilyPolicy, Ingress, Service};
use types::source_ranges::SourceRanges;

/// Returns the findings for these Services when the pools change from `now` to `pools`.
fn findings_after_change(
    services: &[Service],
    now: &[(&str, &str)],
    pools: &[(&str, &str)],
) -> Vec<(Rule, String)> {
    let seen = services.iter().cloned().map(Event::ServiceUpdated);
    let snapshot =
        Snapshot { events: seen.chain([pools_seen(now)]).collect(), ..Snapshot::default() };
    rules_and_messages(validate(&data(pools), Some(snapshot)))
}

/// Returns a Service that was assigned this address.
fn service_with_address(name: &str, address: &str) -> Service {
    let load_balancer_ip = Some(address.to_owned());
    Service { is_managed: true, load_balancer_ip, ..annotated("shop", name, address) }
}

/// Returns a Service with these source ranges, and with the `addresses` in its status.
fn restricted(name: &str, addresses: &str, field: &[&str], annotation: Option<&str>) -> Service {
    let mut service = Service { is_managed: true, ..annotated("shop", name, addresses) };
    let entry = |ip: &str| Ingress { ip: ip.parse().unwrap(), is_vip: true, ports: Vec::new() };
    service.ingress = addresses.split(',').map(entry).collect();
    let field = Vec::from_iter(field.iter().map(ToString::to_string));
    service.options.source_ranges = SourceRanges::parse(&field, annotation).map(Box::new);
    service
}

#[test]
fn services_that_only_kube_vip_closes_are_named_with_the_edit() {
    const RANGE: &str = "198.51.100.0/24";
    let services = [
        restricted("annotated", "192.0.2.1", &[], Some(RANGE)),
        restricted("dual", "192.0.2.2,2001:db8::2", &[RANGE], None),
        restricted("single", "192.0.2.3", &[RANGE], Some("10.0.0.0/8")),
        restricted("chart", "192.0.2.4,2001:db8::4", &["0.0.0.0/0"], None),
        restricted("both", "192.0.2.5,2001:db8::5", &[RANGE, "::/0"], None),
        restricted("unannounced", "203.0.113.1", &[], Some(RANGE)),
        Service { ignored: true, ..restricted("ignored", "192.0.2.6", &[], Some(RANGE)) },
    ];
    let pools = [
        ("cidr-global", "192.0.2.0/24,2001:db8::/64"),
        ("pool-others", "addresses: [203.0.113.0/24]\nannounce: none"),
    ];
    let mut found = findings_after_change(&services, &pools, &pools);
    found.retain(|(rule, _)| *rule == Rule::SourceRanges);
    let [(_, annotation), (_, family)] = found.as_slice() else { panic!("{found:?}") };
    assert!(annotation.contains("of shop/annotated, which"), "{annotation}");
    assert!(annotation.contains("remove the annotation to keep them open"), "{annotation}");
    assert!(family.contains("all IPv6 clients of shop/dual, whose"), "{family}");
    assert!(family.contains("add ::/0"), "{family}");
}

#[test]
fn missing_namespace_is_a_warning() {
    let namespaces = ["default", "shop"].map(str::to_owned);
    let snapshot = Snapshot { namespaces: Some(namespaces.into()), ..Snapshot::default() };
    let pools = [
        ("cidr-shpo", "192.0.2.1"),
        ("range-shop", "192.0.2.2"),
        ("interface-tomorrow", "eth1"),
        ("allow-share-gobal", "true"),
    ];
    assert_eq!(
        rules_and_messages(validate(&data(&pools), Some(snapshot))),
        [
            (Rule::NamespaceUnknown, "allow-share-gobal: namespace gobal does not exist, did you mean global?".to_owned()),
            (Rule::NamespaceUnknown, "cidr-shpo: namespace shpo does not exist, did you mean shop?".to_owned()),
            (Rule::NamespaceUnknown, "interface-tomorrow: namespace tomorrow does not exist, so the key has no effect yet".to_owned()),
        ]
    );
}

#[test]
fn reserved_addresses_in_a_pool_are_reported() {
    let reserved = |reserver, address: &str| {
        Event::ReservedAddressesChanged(reserver, [address.parse().unwrap()].into())
    };
    let mut events = vec![
        reserved(Reserver::ControlPlaneVip, "192.0.2.9"),
        reserved(Reserver::Node("far".to_owned()), "203.0.113.1"),
    ];
    events.extend(
        (1..=6).map(|n| reserved(Reserver::Node(format!("n{n}")), &format!("192.0.2.{n}"))),
    );
    let snapshot = Snapshot { events, ..Snapshot::default() };
    assert_eq!(
        rules_and_messages(validate(&data(&[("cidr-global", "192.0.2.0/28")]), Some(snapshot))),
        expected(
            Rule::AddressReserved,
            "cidr-global: has reserved addresses, which are not assigned to Services: 192.0.2.1 (node n1), 192.0.2.2 (node n2), 192.0.2.3 (node n3), 192.0.2.4 (node n4), 192.0.2.5 (node n5) and 2 others"
        )
    );
}

#[test]
fn pool_too_small_for_waiting_services_is_an_error() {
    let services = ["a", "b", "c"].map(|name| service("shop", name));
    assert_eq!(
        findings_after_change(&services, &[], &[("range-shop", "192.0.2.1-192.0.2.2")]),
        expected(
            Rule::PoolTooSmall,
            "range-shop: 1 of 3 waiting Services would get no address (shop/c), because the pool has 2 of 2 IPv4 addresses in use: add addresses to it, or delete a Service that uses one"
        )
    );
    assert_eq!(findings_after_change(&services, &[], &[("range-shop", "192.0.2.1-192.0.2.3")]), []);
}

#[test]
fn held_addresses_count_against_a_pool() {
    let services = [
        service_with_address("old", "192.0.2.1"),
        service_with_address("older", "192.0.2.2"),
        service("shop", "new"),
    ];
    assert_eq!(
        findings_after_change(
            &services,
            &[("cidr-shop", "192.0.2.1-192.0.2.2")],
            &[("cidr-shop", "192.0.2.1-192.0.2.2")]
        ),
        expected(
            Rule::PoolTooSmall,
            "cidr-shop: 1 Service would get no address (shop/new), because the pool has 2 of 2 IPv4 addresses in use: add addresses to it, or delete a Service that uses one"
        )
    );
}

#[test]
fn services_that_no_pool_suits_are_a_warning() {
    let both = Service { family_policy: FamilyPolicy::RequireDualStack, ..service("shop", "both") };
    assert_eq!(
        findings_after_change(&[service("lab", "a"), service("lab", "b"), both], &[], &[("cidr-shop", "192.0.2.1")]),
        [
            (Rule::NoPoolFits, "2 Services would get no address (lab/a and lab/b), because there is no address pool for namespace lab: add cidr-lab, range-lab, cidr-global or range-global to the ConfigMap with the address pools".to_owned()),
            (Rule::NoPoolFits, "cidr-shop: 1 Service would get no address (shop/both), because RequireDualStack needs IPv4 and IPv6 addresses in one pool, but cidr-shop has IPv4 only: add the other family to cidr-shop, or set ipFamilyPolicy to PreferDualStack".to_owned()),
        ]
    );
}

#[test]
fn invalid_service_is_no_finding() {
    let services = [
        annotated("shop", "typo", "192.0.2.300"),
        service_with_address("one", "192.0.2.1"),
        annotated("shop", "two", "192.0.2.1"),
    ];
    assert_eq!(findings_after_change(&services, &[], &[("cidr-shop", "192.0.2.1-192.0.2.2")]), []);
}

#[test]
fn addresses_left_outside_all_pools_are_a_warning() {
    let now = [("cidr-global", "192.0.2.0/24")];
    assert_eq!(
        findings_after_change(
            &[service_with_address("a", "192.0.2.1"), service_with_address("b", "192.0.2.2")],
            &now,
            &[("cidr-global", "192.0.2.2-192.0.2.9")]
        ),
        expected(
            Rule::AddressKept,
            "cidr-global: 1 Service keeps an address outside the pool (shop/a 192.0.2.1): remove its annotation and spec.loadBalancerIP in one edit to assign another one"
        )
    );
    assert_eq!(
        findings_after_change(
            &[service_with_address("a", "192.0.2.1"), service_with_address("b", "192.0.2.2")],
            &now,
            &[("cidr-lab", "198.51.100.0/24")]
        ),
        expected(
            Rule::AddressKept,
            "2 Services keep addresses outside all pools (shop/a 192.0.2.1 and shop/b 192.0.2.2): remove their annotation and spec.loadBalancerIP in one edit to assign another one"
        )
    );
}

#[test]
fn waiting_service_does_not_count_as_served() {
    let waits = [service("shop", "a")];
    assert_eq!(
        findings_after_change(
            &waits,
            &[("cidr-global", "192.0.2.1")],
            &[("cidr-global", "198.51.100.1")]
        ),
        []
    );
}
