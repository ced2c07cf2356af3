//! Edits have one result, whether a provider saw them or the next one only finds the edited Services.

use crate::state::plan::Plan;
use crate::state::request::allocated_from;
use crate::tests::cluster::{
    IpamFixture, allocation, annotated, dual_stack, metallb, pools_seen, port, reason, replace,
    service, with_label,
};
use proptest::prelude::*;
use types::address::Family;
use types::kubernetes::{FamilyPolicy, Ingress, Service, ServiceKey, ServiceType};
use types::labels::Labels;
use types::reason::Reason;
use types::status_conditions::PoolRecord;

type PoolData = &'static [(&'static str, &'static str)];

const BOTH: PoolData = &[("range-global", "10.0.0.1-10.0.0.9,2001:db8::1-2001:db8::9")];
const FOUR: PoolData = &[("range-global", "10.0.0.1-10.0.0.9")];
const TIERS: PoolData = &[
    ("pool-public", "{addresses: 10.1.0.1, services: [tier=public]}"),
    ("pool-inner", "addresses: 10.2.0.1-10.2.0.2"),
];

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name)
}

fn web() -> Service {
    Service { families: vec![Family::V4], ..service("shop", "web") }
}

fn prefers_both() -> Service {
    Service { family_policy: FamilyPolicy::PreferDualStack, ..dual_stack(web()) }
}

fn text(value: &str) -> Option<String> {
    Some(value.to_owned())
}

fn served(pools: PoolData, services: &[Service]) -> IpamFixture {
    let mut fixture = IpamFixture::with_pools(pools);
    for service in services {
        fixture.serve(service.clone());
    }
    fixture
}

/// Returns a cluster whose Services are as 0.4.0 leaves them.
fn served_by_0_4_0(pools: PoolData, services: &[Service]) -> IpamFixture {
    let mut fixture = served(pools, services);
    for service in fixture.cluster.services.values_mut() {
        service.options.allocation_record = None;
    }
    fixture.restart(pools);
    assert!(!fixture.plan().writes.values().any(|write| write.changes_addresses()));
    fixture.settle();
    fixture
}

/// Lets the running provider and a new one with `pools` finish, and returns the plan that both end with.
#[track_caller]
fn settle_both(fixture: &mut IpamFixture, pools: PoolData) -> Plan {
    let mut next = IpamFixture { cluster: fixture.cluster.clone(), ..IpamFixture::default() };
    next.restart(pools);
    fixture.ipam.apply(pools_seen(pools));
    let plan = fixture.settle();
    assert_eq!(next.settle(), plan);
    assert_eq!(next.cluster.services, fixture.cluster.services);
    plan
}

/// Edits the Service `web`, and returns its annotation and spec when nothing is left to do or to report.
#[track_caller]
fn edit_web(fixture: &mut IpamFixture, edit: impl FnOnce(&mut Service)) -> String {
    fixture.edit(&key("web"), edit);
    assert_eq!(settle_both(fixture, BOTH), Plan::default());
    let spec = fixture.service(&key("web")).load_balancer_ip.as_deref().unwrap_or("-");
    format!("{} {spec}", fixture.addresses(&key("web")))
}

fn announce(service: &mut Service) {
    let ip = service.loadbalancer_ips.as_deref().unwrap().parse().unwrap();
    service.ingress = vec![Ingress { ip, is_vip: true, ports: service.ports.clone() }];
}

fn make_single_stack(service: &mut Service) {
    service.families.truncate(1);
    service.family_policy = FamilyPolicy::SingleStack;
}

#[test]
fn address_fields_follow_each_other_in_any_order() {
    for start in [served, served_by_0_4_0] {
        for first_field in [0, 1] {
            let mut fixture = start(BOTH, &[web()]);
            for last in 2..6 {
                let address = format!("10.0.0.{last}");
                let fields = edit_web(&mut fixture, |service| match (first_field + last) % 2 {
                    0 => service.loadbalancer_ips = text(&address),
                    _ => service.load_balancer_ip = text(&address),
                });
                assert_eq!(fields, format!("{address} {address}"));
            }
        }
    }
}

#[test]
fn addresses_follow_the_families() {
    let fixed = Service { loadbalancer_ips: text("10.0.0.5"), ..web() };
    for (mut fixture, first, spec) in [
        (served(BOTH, &[web()]), "10.0.0.1", "10.0.0.1"),
        (served_by_0_4_0(BOTH, &[web()]), "10.0.0.1", "10.0.0.1"),
        (served(BOTH, &[fixed]), "10.0.0.5", "-"),
    ] {
        let fields = edit_web(&mut fixture, |service| *service = dual_stack(service.clone()));
        assert_eq!(fields, format!("{first},2001:db8::1 {spec}"));
        assert_eq!(edit_web(&mut fixture, make_single_stack), format!("{first} {spec}"));
    }
}

#[test]
fn only_address_of_a_lost_family_is_exchanged() {
    let mut fixture = served(&[("range-global", "2001:db8::1")], &[prefers_both()]);
    assert_eq!(edit_web(&mut fixture, make_single_stack), "10.0.0.1 10.0.0.1");
}

#[test]
fn family_that_a_pool_gains_is_added() {
    for start in [served, served_by_0_4_0] {
        let mut fixture = start(FOUR, &[prefers_both()]);
        assert_eq!(edit_web(&mut fixture, |_| {}), "10.0.0.1,2001:db8::1 10.0.0.1");
    }
}

#[test]
fn preferred_family_is_added_when_an_address_is_freed() {
    let holder = dual_stack(service("shop", "holder"));
    let pools = &[("range-global", "10.0.0.1-10.0.0.2,2001:db8::1")];
    let mut fixture = served(pools, &[holder, prefers_both()]);
    fixture.edit(&key("holder"), |service| service.deleting = true);
    settle_both(&mut fixture, pools);
    assert_eq!(fixture.addresses(&key("web")), "10.0.0.2,2001:db8::1");
}

#[test]
fn required_family_that_the_pool_lacks_is_refused() {
    let mut fixture = served(FOUR, &[prefers_both()]);
    fixture.edit(&key("web"), |service| service.family_policy = FamilyPolicy::RequireDualStack);
    let plan = settle_both(&mut fixture, FOUR);
    assert_eq!(reason(&plan, &key("web")), Some(Reason::DualStackPoolMissing));
    assert_eq!(fixture.addresses(&key("web")), "10.0.0.1");
}

#[test]
fn family_that_the_user_left_out_is_only_reported() {
    let by_annotation = Service { loadbalancer_ips: text("10.0.0.5"), ..dual_stack(web()) };
    let by_spec = Service { load_balancer_ip: text("10.0.0.5"), ..dual_stack(web()) };
    for start in [served, served_by_0_4_0] {
        for fixed in [&by_annotation, &by_spec] {
            let mut fixture = start(BOTH, std::slice::from_ref(fixed));
            let plan = settle_both(&mut fixture, BOTH);
            assert!(plan.unmet_requests[&key("web")].contains("needs an IPv6 address"));
            assert_eq!(fixture.addresses(&key("web")), "10.0.0.5");
        }
    }
}

#[test]
fn address_that_left_its_pool_is_reported_and_gets_no_family_of_another() {
    const AFTER: PoolData = &[("pool-a", "addresses: 10.1.0.2"), BOTH[0]];
    for start in [served, served_by_0_4_0] {
        let mut fixture = start(&[("pool-a", "addresses: 10.1.0.1")], &[prefers_both()]);
        let plan = settle_both(&mut fixture, AFTER);
        assert!(plan.outside_pool[&key("web")].starts_with("the Service keeps 10.1.0.1"));
        assert_eq!(fixture.addresses(&key("web")), "10.1.0.1");
    }
}

#[test]
fn warning_says_whether_an_address_outside_the_pools_is_announced() {
    const SHRUNK: PoolData = &[("pool-dmz", "{addresses: 10.1.0.2, announce: layer2}")];
    for (pools, is_in_status, expected) in [
        (SHRUNK, true, "the Service keeps 10.1.0.1"),
        (SHRUNK, false, "the Service is not announced"),
        (FOUR, true, "the Service is not announced"),
    ] {
        let mut fixture =
            served(&[("pool-dmz", "{addresses: 10.1.0.1, announce: layer2}")], &[web()]);
        if is_in_status {
            fixture.edit(&key("web"), |service| {
                announce(service);
                service.conditions.get_or_insert_default().pool =
                    PoolRecord::new("dmz", vec!["10.1.0.1".parse().unwrap()]);
            });
        }
        let plan = settle_both(&mut fixture, pools);
        assert!(plan.outside_pool[&key("web")].starts_with(expected), "{plan:?}");
    }
}

#[test]
fn fields_that_are_edited_apart_are_reported() {
    let mut fixture = served(BOTH, &[web()]);
    fixture.edit(&key("web"), |service| {
        service.loadbalancer_ips = text("10.0.0.2");
        service.load_balancer_ip = text("10.0.0.3");
    });
    assert!(settle_both(&mut fixture, BOTH).unmet_requests[&key("web")].contains("disagree"));
    assert_eq!(fixture.addresses(&key("web")), "10.0.0.2");
    assert_eq!(edit_web(&mut fixture, |it| it.loadbalancer_ips = None), "10.0.0.3 10.0.0.3");
}

#[test]
fn spec_beside_several_addresses_of_its_family_is_reported() {
    let mut fixture = served(BOTH, &[annotated("shop", "web", "10.0.0.1,10.0.0.2")]);
    fixture.edit(&key("web"), |service| service.load_balancer_ip = text("10.0.0.3"));
    assert!(settle_both(&mut fixture, BOTH).unmet_requests[&key("web")].contains("disagree"));
    assert_eq!(fixture.addresses(&key("web")), "10.0.0.1,10.0.0.2");
}

#[test]
fn edit_that_0_4_0_has_completed_stays_and_the_next_one_counts() {
    let mut fixture = served(BOTH, &[web()]);
    let moved = |service: &mut Service, address: &str| {
        service.loadbalancer_ips = text(address);
        service.load_balancer_ip = text(address);
    };
    fixture.edit(&key("web"), |service| moved(service, "10.0.0.2"));
    // It wrote the annotation after an edit of the spec, and left the record at the first address.
    fixture.edit(&key("web"), |service| service.options.by_provider.annotation = true);
    fixture.restart(BOTH);
    fixture.settle();
    assert_eq!(
        edit_web(&mut fixture, |it| it.load_balancer_ip = text("10.0.0.1")),
        "10.0.0.1 10.0.0.1"
    );
    assert_eq!(edit_web(&mut fixture, |it| moved(it, "10.0.0.3")), "10.0.0.3 10.0.0.3");
}

#[test]
fn address_that_0_4_0_has_accepted_stays_when_its_pool_no_longer_admits_the_service() {
    let mut fixture = served(TIERS, &[web()]);
    fixture.edit(&key("web"), |service| {
        service.loadbalancer_ips = text("10.1.0.1");
        service.load_balancer_ip = text("10.1.0.1");
    });
    // It wrote the spec after an edit of the annotation, and left the record at the first address.
    fixture.edit(&key("web"), |service| service.options.by_provider.load_balancer_ip = true);
    fixture.restart(TIERS);
    assert_eq!(reason(&fixture.settle(), &key("web")), None);
}

#[test]
fn edited_labels_of_a_service_of_0_4_0_are_reported() {
    let mut fixture = served_by_0_4_0(TIERS, &[with_label(web(), "tier", "inner")]);
    assert_eq!(fixture.plan(), Plan::default());
    fixture.edit(&key("web"), |service| service.options.labels = Labels::new([("tier", "public")]));
    let plan = settle_both(&mut fixture, TIERS);
    assert!(plan.unmet_requests[&key("web")].contains("pool \"public\""));
}

#[test]
fn leased_address_gets_no_second_family_from_a_pool_with_its_own_announcement() {
    const LEASED: (&str, &str) = ("cidr-global", "0.0.0.0/32");
    const ROUTED: (&str, &str) = ("pool-six", "{addresses: '2001:db8::/120', announce: bgp}");
    let mut fixture = served(&[LEASED], &[prefers_both()]);
    settle_both(&mut fixture, &[LEASED, ROUTED]);
    assert_eq!(fixture.addresses(&key("web")), "0.0.0.0");
}

#[test]
fn record_that_0_4_0_left_on_another_type_is_removed() {
    let mut left = Service { kind: ServiceType::Other, ..web() };
    left.options.allocation_record = Some("addresses=10.0.0.1".into());
    let fixture = served(BOTH, &[left]);
    assert_eq!(fixture.service(&key("web")).options.allocation_record, None);
}

#[test]
fn services_swap_the_addresses_in_their_annotations() {
    let mut fixture = served(BOTH, &[service("shop", "a"), web()]);
    fixture.edit(&key("a"), |service| service.loadbalancer_ips = text("10.0.0.2"));
    assert_eq!(reason(&fixture.settle(), &key("a")), Some(Reason::StaticConflict));
    let fields = edit_web(&mut fixture, |service| service.loadbalancer_ips = text("10.0.0.1"));
    assert_eq!(fields, "10.0.0.1 10.0.0.1");
    assert_eq!(fixture.service(&key("a")).load_balancer_ip, text("10.0.0.2"));
}

#[test]
fn edit_takes_neither_a_used_address_nor_a_forbidden_one() {
    for (address, expected) in
        [("10.2.0.1", Reason::StaticConflict), ("10.1.0.1", Reason::NotAllowed)]
    {
        let mut fixture = served(TIERS, &[web(), service("shop", "a")]);
        fixture.edit(&key("a"), |service| service.loadbalancer_ips = text(address));
        let plan = settle_both(&mut fixture, TIERS);
        assert_eq!((reason(&plan, &key("a")), reason(&plan, &key("web"))), (Some(expected), None));
    }
}

#[test]
fn edited_port_yields_to_the_one_in_a_status() {
    let later = Service { ports: vec![port(443)], ..annotated("shop", "a", "10.0.0.1") };
    let mut fixture = served(BOTH, &[web(), later]);
    for name in ["a", "web"] {
        fixture.edit(&key(name), announce);
    }
    fixture.edit(&key("a"), |service| service.ports = vec![port(80)]);
    assert_eq!(Vec::from_iter(settle_both(&mut fixture, BOTH).refusals.keys()), [&key("a")]);
}

#[test]
fn first_request_for_a_pool_moves_the_service() {
    const AFTER: PoolData = &[FOUR[0], ("pool-dmz", "{addresses: 10.1.0.1, auto-assign: false}")];
    for (start, is_replaced) in
        [(served as fn(_, &[_]) -> _, false), (served_by_0_4_0, false), (served, true)]
    {
        let mut fixture = start(FOUR, &[web()]);
        fixture.edit(&key("web"), |service| {
            announce(service);
            if is_replaced {
                replace(service, web());
            }
            allocation(service).pool = text("dmz");
        });
        assert_eq!(settle_both(&mut fixture, AFTER), Plan::default());
        assert_eq!(fixture.addresses(&key("web")), "10.1.0.1");
    }
}

#[test]
fn edited_labels_keep_the_address_and_are_reported() {
    let relabel = |from: &str, to: &str| {
        let mut fixture = served(TIERS, &[with_label(web(), "tier", from)]);
        let before = fixture.addresses(&key("web")).to_owned();
        fixture.edit(&key("web"), |service| service.options.labels = Labels::new([("tier", to)]));
        let plan = settle_both(&mut fixture, TIERS);
        assert_eq!(fixture.addresses(&key("web")), before);
        plan
    };
    assert!(relabel("public", "inner").outside_pool[&key("web")].contains("keeps 10.1.0.1"));
    assert!(relabel("inner", "public").unmet_requests[&key("web")].contains("pool \"public\""));
    assert_eq!(relabel("inner", "other"), Plan::default());
}

#[test]
fn edited_sharing_key_keeps_the_address_and_is_reported() {
    let keyed = |name: &str, number, sharing_key: Option<String>| {
        let mut keyed = Service { ports: vec![port(number)], ..service("shop", name) };
        allocation(&mut keyed).sharing_key = sharing_key;
        keyed
    };
    for (before, after, expected) in [
        (None, text("dns"), "the Service has 10.0.0.2; it does not share 10.0.0.1"),
        (
            text("dns"),
            None,
            "the Service has 10.0.0.1; it still shares 10.0.0.1 with Service shop/a",
        ),
    ] {
        let mut fixture = served(BOTH, &[keyed("a", 53, text("dns")), keyed("web", 853, before)]);
        fixture.edit(&key("web"), |service| allocation(service).sharing_key = after);
        let plan = settle_both(&mut fixture, BOTH);
        assert_eq!(plan.unmet_requests.len(), 1);
        assert!(plan.unmet_requests[&key("web")].starts_with(expected), "{plan:?}");
    }
}

#[test]
fn name_of_the_pool_follows_the_address() {
    const RENAMED: PoolData = &[("pool-lan", "addresses: 10.2.0.1")];
    let mut fixture = served(TIERS, &[web()]);
    settle_both(&mut fixture, RENAMED);
    assert_eq!(allocated_from(fixture.service(&key("web"))), Some("lan"));
    fixture.edit(&key("web"), |service| service.loadbalancer_ips = text("192.0.2.7"));
    assert_eq!(settle_both(&mut fixture, RENAMED), Plan::default());
    assert_eq!(allocated_from(fixture.service(&key("web"))), None);
}

#[test]
fn record_is_left_out_where_it_would_be_too_long() {
    let long: Vec<_> = (10..42).map(|n| format!("2001:db8:aaaa:bbbb:cccc:dddd:eeee:{n}")).collect();
    let fixture = served(BOTH, &[annotated("shop", "web", &long.join(","))]);
    assert_eq!(fixture.service(&key("web")).options.allocation_record, None);
}

proptest! {
    #[test]
    fn damaged_record_is_corrected_and_moves_nothing(damaged in "(addresses=|10.0.0.[12]|from=pool|key=|[;,= ]|\\PC){0,8}") {
        let mut fixture = served(BOTH, &[web()]);
        let fields = edit_web(&mut fixture, |it| it.options.allocation_record = Some(damaged.into()));
        prop_assert_eq!(fields, "10.0.0.1 10.0.0.1");
    }
}

#[test]
fn service_without_a_record_keeps_its_address_whatever_its_fields_ask_for() {
    const AFTER: PoolData = &[BOTH[0], ("pool-dmz", "{addresses: 10.1.0.1, auto-assign: false}")];
    let edits: [fn(&mut Service); 5] = [
        |service| service.load_balancer_ip = text("10.0.0.5"),
        |service| allocation(service).pool = text("dmz"),
        |service| allocation(service).metallb_ips = Some(metallb("loadBalancerIPs", "10.0.0.5")),
        |service| service.options.external_ips = ["10.0.0.5".parse().unwrap()].into(),
        |service| *service = dual_stack(service.clone()),
    ];
    for edit in edits {
        let mut fixture = served(AFTER, &[web()]);
        fixture.cluster.edit(&key("web"), |service| {
            service.options.allocation_record = None;
            edit(service);
        });
        for _ in 0..2 {
            fixture.restart(AFTER);
            assert!(fixture.settle().unmet_requests.contains_key(&key("web")));
            assert_eq!(fixture.addresses(&key("web")), "10.0.0.1");
        }
    }
}

const WAYS_TO_ASK: [fn(&mut Service, &str); 4] = [
    |service, address| service.loadbalancer_ips = text(address),
    |service, address| service.load_balancer_ip = text(address),
    |service, address| allocation(service).metallb_ips = Some(metallb("loadBalancerIPs", address)),
    |service, address| service.options.external_ips = [address.parse().unwrap()].into(),
];

#[test]
fn services_exchange_addresses_by_any_two_ways_of_asking() {
    for (first, second) in
        WAYS_TO_ASK.iter().flat_map(|first| WAYS_TO_ASK.map(|second| (first, second)))
    {
        let mut fixture = served(BOTH, &[service("shop", "a"), web()]);
        let write_statuses = |fixture: &mut IpamFixture| {
            fixture.edit(&key("a"), announce);
            fixture.edit(&key("web"), announce);
        };
        write_statuses(&mut fixture);
        fixture.edit(&key("a"), |service| first(service, "10.0.0.2"));
        assert_eq!(reason(&fixture.settle(), &key("a")), Some(Reason::StaticConflict));
        fixture.edit(&key("web"), |service| second(service, "10.0.0.1"));
        fixture.settle();
        assert_eq!(
            [fixture.addresses(&key("a")), fixture.addresses(&key("web"))],
            ["10.0.0.2", "10.0.0.1"]
        );
        write_statuses(&mut fixture);
        assert_eq!(settle_both(&mut fixture, BOTH), Plan::default());
    }
}

#[test]
fn exchange_that_one_pool_forbids_moves_neither_service() {
    let mut fixture = served(TIERS, &[with_label(service("shop", "a"), "tier", "public"), web()]);
    fixture.edit(&key("a"), |service| service.load_balancer_ip = text("10.2.0.1"));
    fixture.edit(&key("web"), |service| service.load_balancer_ip = text("10.1.0.1"));
    assert_eq!(settle_both(&mut fixture, TIERS).refusals.len(), 2);
    assert_eq!(
        [fixture.addresses(&key("a")), fixture.addresses(&key("web"))],
        ["10.1.0.1", "10.2.0.1"]
    );
}

#[test]
fn edit_that_would_mix_two_pools_is_refused_and_moves_nothing() {
    const POOLS: PoolData =
        &[BOTH[0], ("pool-edge", "{addresses: 10.1.0.1, auto-assign: false, interface: eth1}")];
    let mut fixture = served(POOLS, &[prefers_both()]);
    fixture.edit(&key("web"), |service| service.load_balancer_ip = text("10.1.0.1"));
    assert_eq!(reason(&settle_both(&mut fixture, POOLS), &key("web")), Some(Reason::StaticInvalid));
    assert_eq!(fixture.addresses(&key("web")), "10.0.0.1,2001:db8::1");
}
