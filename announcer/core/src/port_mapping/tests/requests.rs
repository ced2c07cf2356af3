//! Which requests the client makes, in which order.

use super::harness::{Harness, foreign, spec};
use super::router::{Leases, PUBLIC, Router};
use crate::port_mapping::record::Method::{self, NatPmp, Pcp, Upnp};
use crate::port_mapping::record::{Grant, MappingSpec, Outcome, Problem};
use std::net::Ipv4Addr;

const WEB: &str = "192.0.2.10:80/TCP";
const WEB6: &str = "[2001:db8::10]:8443/TCP";
const ADD: &str = "AddPortMapping 3600";
const READ: &str = "GetSpecificPortMappingEntry";
const FIREWALL: &str = "GetFirewallStatus";

fn started(methods: &[Method], prepare: impl FnOnce(&mut Router)) -> Harness {
    let mut harness = Harness::new(methods);
    prepare(&mut harness.router);
    harness.set(WEB, spec());
    harness
}

fn outcome(harness: &Harness) -> Outcome {
    harness.client.outcomes().into_values().next().unwrap()
}

#[test]
fn methods_are_tried_in_order_pcp_nat_pmp_upnp() {
    assert_eq!(started(&Method::ALL, |_| ()).run(60), ["PCP 3600"]);
    assert_eq!(started(&[NatPmp, Upnp], |_| ()).run(60), ["NAT-PMP 3600"]);
    let mut harness = started(&[Upnp], |_| ());
    assert_eq!(harness.run(14), ["search", ADD, READ]);
    assert_eq!(harness.run(1), [READ]);
    assert_eq!(outcome(&harness).external_address, Some(PUBLIC));
}

#[test]
fn renewal_is_between_half_and_five_eighths_of_lease() {
    let mut harness = started(&[Pcp], |_| ());
    assert_eq!(harness.run(1800), ["PCP 3600"]);
    assert_eq!(harness.run(450), ["PCP 3600"]);
}

#[test]
fn late_router_is_found() {
    let mut harness = started(&[], |_| ());
    assert_eq!(harness.run(10), ["search"; 3]);
    assert_eq!(outcome(&harness).problem, Some(Problem::NoAnswer));
    harness.run(10_000);
    harness.router.methods = vec![Upnp];
    harness.run(130);
    assert_eq!((outcome(&harness).problem, harness.router.table.len()), (None, 1));
}

#[test]
fn dropped_mapping_becomes_permanent_also_for_next_owner() {
    let mut harness = started(&[Upnp], |router| router.leases = Leases::DropsLimited(5));
    assert_eq!(harness.run(20), ["search", ADD, READ, READ, "AddPortMapping 0", READ]);
    harness.move_to_other_node();
    assert_eq!(harness.run(1), ["search", "AddPortMapping 0", READ]);
}

#[test]
fn restarted_or_replaced_router_gets_mappings_again() {
    let changes: [fn(&mut Router); 2] =
        [|router| router.booted_at = router.now, |router| router.mac += 1];
    for method in Method::ALL {
        for change in changes {
            let mut harness = started(&[method], |_| ());
            harness.run(300);
            harness.router.table.clear();
            change(&mut harness.router);
            harness.run(120);
            assert_eq!(harness.router.table.len(), 1, "{method:?}");
        }
    }
}

#[test]
fn grant_is_reported_until_its_lease_ends() {
    let mut harness = started(&[Pcp], |_| ());
    harness.run(1);
    harness.router.methods.clear();
    harness.run(3590);
    assert_eq!(outcome(&harness).external_address, Some(PUBLIC));
    harness.run(25);
    assert_eq!(
        outcome(&harness),
        Outcome { problem: Some(Problem::NoAnswer), ..Outcome::default() }
    );
}

#[test]
fn external_address_is_followed_and_survives_one_error() {
    let mut harness = started(&[Upnp], |_| ());
    harness.run(60);
    harness.router.scripted.push_back(("GetExternalIPAddress", Err(501)));
    let other = Ipv4Addr::new(203, 0, 113, 2);
    for (told, known) in
        [(None, PUBLIC), (Some(other), other), (None, other), (None, Ipv4Addr::UNSPECIFIED)]
    {
        harness.router.external_address = told;
        assert_eq!(harness.run(120), ["search"]);
        assert_eq!(outcome(&harness).external_address, Some(known));
    }
    assert_eq!(outcome(&harness).problem, Some(Problem::NoPublicAddress));
}

#[test]
fn refused_call_is_retried_from_node_then_after_search() {
    let mut harness =
        started(&[Upnp], |router| router.scripted = vec![("AddPortMapping", Err(606)); 2].into());
    assert_eq!(harness.run(5), ["search", ADD, "AddPortMapping 3600 from node"]);
    assert_eq!(outcome(&harness).problem, Some(Problem::NotAllowed));
    assert_eq!(harness.run(1), ["search", ADD, READ]);
}

#[test]
fn conflict_with_own_vip_passes_and_former_vip_is_deleted() {
    let mut harness = started(&[Upnp], |_| ());
    harness.run(5);
    harness.router.scripted.push_back(("AddPortMapping", Err(718)));
    harness.move_to_other_node();
    assert_eq!(harness.run(1), ["search", ADD, READ]);
    assert_eq!(outcome(&harness).problem, None);
    harness.specs.clear();
    harness.set("192.0.2.11:80/TCP", spec());
    assert_eq!(harness.run(5), [ADD, READ, "DeletePortMapping", ADD, READ]);
    harness.specs.clear();
    harness.set(WEB, MappingSpec { cluster: "other".to_owned(), ..spec() });
    assert_eq!(harness.run(1), [ADD, READ]);
    assert_eq!(outcome(&harness).problem, Some(Problem::PortTaken("192.0.2.11".parse().ok())));
}

#[test]
fn another_external_port_is_kept_only_while_it_is_allowed() {
    for method in Method::ALL {
        let mut harness = started(&[method], |router| drop(router.table.insert(80, foreign())));
        for (allow_other_port, ports) in [(false, &[80][..]), (true, &[80, 81]), (false, &[80])] {
            harness.set(WEB, MappingSpec { allow_other_port, ..spec() });
            harness.run(100);
            assert!(harness.router.table.keys().eq(ports), "{harness:?}");
            assert_eq!(outcome(&harness).problem.is_none(), allow_other_port);
        }
    }
}

#[test]
fn pinhole_is_updated_and_deleted_by_its_id() {
    let mut harness = Harness::new(&[Upnp]);
    harness.set(WEB6, MappingSpec { lease_seconds: 0, ..spec() });
    assert_eq!(harness.run(5), ["search", FIREWALL, "AddPinhole 86400"]);
    harness.router.scripted.push_back(("UpdatePinhole", Err(704)));
    harness.set(WEB6, spec());
    assert_eq!(harness.run(5), [FIREWALL, "UpdatePinhole 7", "AddPinhole 3600"]);
    harness.specs.values_mut().for_each(|spec| spec.remove = true);
    harness.move_to_other_node();
    assert_eq!(harness.run(5), ["search", FIREWALL, "DeletePinhole 7"]);
}

#[test]
fn disabled_or_closed_firewall_gets_no_pinhole_request() {
    for (name, problem) in
        [("FirewallEnabled", None), ("InboundPinholeAllowed", Some(Problem::PinholesDisabled))]
    {
        let mut harness = Harness::new(&[Upnp]);
        harness.router.scripted = vec![(FIREWALL, Ok(format!("<{name}>0</{name}>"))); 2].into();
        harness.set(WEB6, spec());
        assert_eq!(harness.run(3), ["search", FIREWALL]);
        assert_eq!(outcome(&harness).problem, problem);
    }
}

#[test]
fn record_alone_deletes_nothing_of_other_hosts() {
    let recorded = |grant| MappingSpec { recorded: Some(grant), remove: true, ..spec() };
    for code in [501, 714] {
        let mut harness = Harness::new(&[Upnp]);
        harness.router.table.insert(443, foreign());
        harness.router.scripted.push_back((READ, Err(code)));
        harness.set(WEB, recorded(Grant::new(Upnp, 443)));
        let requests = harness.run(60);
        assert!(
            outcome(&harness).removed && !requests.iter().any(|request| request.contains("Delete")),
            "{requests:?}"
        );
    }
    let mut harness = Harness::new(&[Upnp]);
    harness.router.scripted.push_back(("DeletePinhole", Err(606)));
    harness.set(WEB6, recorded(Grant { pinhole: Some(3), ..Grant::new(Upnp, 8443) }));
    assert_eq!(harness.run(1), ["search", FIREWALL, "DeletePinhole 3"]);
}

#[test]
fn removal_of_a_permanent_mapping_is_not_given_up() {
    let mut harness = started(&[Upnp], |router| router.leases = Leases::OnlyPermanent);
    harness.run(60);
    harness.router.methods.clear();
    harness.set(WEB, MappingSpec { remove: true, ..spec() });
    harness.run(5_000);
    harness.router.methods = vec![Upnp];
    harness.run(200);
    assert!(outcome(&harness).removed && harness.router.table.is_empty());
}
