//! Prefixes that change, and the IPv6 default route.

use super::*;
use crate::doctor::routes::check_ipv6_default_route;
use crate::model::interface::InterfaceVip;

const ACCEPT_RA: &str = "ipv6/conf/eth0/accept_ra";

/// The address that the healthy node has in the prefix of the VIP.
fn own_address() -> HostAddress {
    let Event::Network(NetworkEvent::AddressUpdated(own)) = address("eth0", "2001:db8::1", 64)
    else {
        panic!("not an address")
    };
    own
}

fn with_own_address(own: HostAddress) -> Facts {
    healthy().after([Event::Network(NetworkEvent::AddressUpdated(own))])
}

/// A node that has only a /128 from DHCPv6, and routes to `prefixes`.
fn with_leased_address(leased: &str, prefixes: &[&str]) -> Facts {
    let routes = prefixes.iter().map(|prefix| (eth0(), prefix.parse().unwrap()));
    let mut facts = healthy();
    facts.planner = Planner::new(config());
    let web = service("web", &format!("{VIP},{VIP6}"));
    facts.after(start()).after([
        address("eth0", "192.0.2.1", 24),
        address("eth0", leased, 128),
        Event::Network(NetworkEvent::OnLinkRoutesChanged(routes.collect())),
        default_routes(&[Family::V4, Family::V6]),
        node("n1", NodeHealth::HEALTHY),
        node("n2", NodeHealth::HEALTHY),
        endpoint(&web),
        Event::Cluster(ClusterEvent::ServiceUpdated(web)),
    ])
}

#[test]
fn deprecated_prefix_warns_unless_the_address_is_permanent() {
    let deprecated = HostAddress { is_temporary: true, ..own_address() };
    with_own_address(deprecated.clone()).assert_only_problem(
        Level::Warning,
        "prefix",
        &["2001:db8::/64", VIP6],
    );
    with_own_address(HostAddress { is_permanent: true, ..deprecated }).assert_no_problem();
}

#[test]
fn host_address_is_judged_by_the_route_to_its_prefix() {
    with_leased_address("2001:db8::1000", &["2001:db8::/64"]).assert_no_problem();
    for prefixes in [&["2001:db8:b::/64"][..], &[]] {
        let facts = with_leased_address("2001:db8:b::1000", prefixes);
        facts.assert_only_problem(Level::Warning, "subnet", &["no subnet of eth0", VIP6]);
    }
}

#[test]
fn missing_ipv6_default_route_is_named_with_its_likely_cause() {
    let without_route = |accept_ra| {
        healthy().after([default_routes(&[Family::V4])]).with_sysctl(ACCEPT_RA, accept_ra)
    };
    for accept_ra in 0..=2 {
        let facts = without_route(accept_ra);
        facts.assert_only_problem(Level::Warning, "defaultRoute", &["no IPv6 default route"]);
        let remedy = facts.only_remedy();
        assert!(remedy.contains("net.ipv6.conf.eth0.accept_ra=2"), "{remedy}");
        assert_eq!(remedy.contains("network manager"), accept_ra != 1, "{remedy}");
    }
    // A network manager turns accept_ra off, and adds the route itself.
    healthy().with_sysctl(ACCEPT_RA, 0).assert_no_problem();
}

#[test]
fn unique_local_address_needs_no_default_route() {
    let facts = healthy().after([default_routes(&[])]);
    let vips = ["fd00::7", VIP].map(|vip| vip.parse().unwrap()).into();
    assert_eq!(check_ipv6_default_route(&facts, &eth0(), &vips), None);
}

#[test]
fn gateway_of_a_pool_stands_in_for_the_default_route() {
    let events = [default_routes(&[Family::V4]), pool("gateway: '2001:db8::fe/64'")];
    healthy().after(events).assert_no_problem();
}

#[test]
fn address_announced_by_a_route_needs_a_default_route_too() {
    let mut plan = Plan::default();
    plan.routing
        .table_routes
        .insert(InterfaceVip { interface: eth0(), vip: VIP6.parse().unwrap() });
    let facts = healthy().after([default_routes(&[Family::V4])]);
    let findings = host::findings(&facts, &plan, &[]);
    assert!(findings.iter().any(|finding| finding.check == "defaultRoute"), "{findings:#?}");
}

#[test]
fn remedy_for_ipv6_forwarding_keeps_the_default_route() {
    let remedy = |accept_ra| {
        let facts = healthy().with_sysctl("ipv6/conf/all/forwarding", 0);
        facts.with_sysctl(ACCEPT_RA, accept_ra).only_remedy()
    };
    let both = "sysctl -w net.ipv6.conf.eth0.accept_ra=2 net.ipv6.conf.all.forwarding=1";
    assert!(remedy(1).starts_with(both), "{}", remedy(1));
    assert!(!remedy(0).contains("accept_ra") && !remedy(2).contains("accept_ra"));
}

#[test]
fn parameter_of_a_vlan_is_named_as_sysctl_takes_it() {
    let vlan = InterfaceName("eth0.200".to_owned());
    assert_eq!(Sysctls::name("ipv6", &vlan, "accept_ra"), "net.ipv6.conf.eth0/200.accept_ra");
}
