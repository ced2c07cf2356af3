//! Which requests the client makes, in which order.

use super::bench::{Bench, foreign, spec};
use super::router::{Leases, PUBLIC, Router};
use crate::port_mapping::record::Method::{self, NatPmp, Pcp, Upnp};
use crate::port_mapping::record::{Grant, MappingSpec, Outcome, Problem};
use std::net::Ipv4Addr;

const WEB: &str = "192.0.2.10:80/TCP";
const WEB6: &str = "[2001:db8::10]:8443/TCP";
const ADD: &str = "AddPortMapping 3600";
const READ: &str = "GetSpecificPortMappingEntry";
const FIREWALL: &str = "GetFirewallStatus";

fn started(methods: &[Method], prepare: impl FnOnce(&mut Router)) -> Bench {
    let mut bench = Bench::new(methods);
    prepare(&mut bench.router);
    bench.set(WEB, spec());
    bench
}

fn outcome(bench: &Bench) -> Outcome {
    bench.client.outcomes().into_values().next().unwrap()
}

#[test]
fn pcp_comes_first_then_nat_pmp_then_upnp_which_is_read_back_twice() {
    assert_eq!(started(&Method::ALL, |_| ()).run(60), ["PCP 3600"]);
    assert_eq!(started(&[NatPmp, Upnp], |_| ()).run(60), ["NAT-PMP 3600"]);
    let mut bench = started(&[Upnp], |_| ());
    assert_eq!(bench.run(14), ["search", ADD, READ]);
    assert_eq!(bench.run(1), [READ]);
    assert_eq!(outcome(&bench).external_address, Some(PUBLIC));
}

#[test]
fn renewal_is_between_a_half_and_five_eighths_of_the_lease() {
    let mut bench = started(&[Pcp], |_| ());
    assert_eq!(bench.run(1800), ["PCP 3600"]);
    assert_eq!(bench.run(450), ["PCP 3600"]);
}

#[test]
fn a_router_that_comes_later_is_found() {
    let mut bench = started(&[], |_| ());
    assert_eq!(bench.run(10), ["search"; 3]);
    assert_eq!(outcome(&bench).problem, Some(Problem::NoAnswer));
    bench.run(10_000);
    bench.router.methods = vec![Upnp];
    bench.run(130);
    assert_eq!((outcome(&bench).problem, bench.router.table.len()), (None, 1));
}

#[test]
fn a_mapping_that_is_dropped_later_becomes_permanent_also_for_the_next_owner() {
    let mut bench = started(&[Upnp], |router| router.leases = Leases::DropsLimited(5));
    assert_eq!(bench.run(20), ["search", ADD, READ, READ, "AddPortMapping 0", READ]);
    bench.move_to_other_node();
    assert_eq!(bench.run(1), ["search", "AddPortMapping 0", READ]);
}

#[test]
fn a_router_that_has_restarted_or_was_replaced_gets_the_mappings_again() {
    let changes: [fn(&mut Router); 2] = [|it| it.booted_at = it.now, |it| it.mac += 1];
    for method in Method::ALL {
        for change in changes {
            let mut bench = started(&[method], |_| ());
            bench.run(300);
            bench.router.table.clear();
            change(&mut bench.router);
            bench.run(120);
            assert_eq!(bench.router.table.len(), 1, "{method:?}");
        }
    }
}

#[test]
fn a_grant_is_reported_until_its_lease_ends() {
    let mut bench = started(&[Pcp], |_| ());
    bench.run(1);
    bench.router.methods.clear();
    bench.run(3590);
    assert_eq!(outcome(&bench).external_address, Some(PUBLIC));
    bench.run(25);
    assert_eq!(outcome(&bench), Outcome { problem: Some(Problem::NoAnswer), ..Outcome::default() });
}

#[test]
fn the_external_address_is_followed_and_kept_through_single_errors() {
    let mut bench = started(&[Upnp], |_| ());
    bench.run(60);
    bench.router.scripted.push_back(("GetExternalIPAddress", Err(501)));
    let other = Ipv4Addr::new(203, 0, 113, 2);
    for (told, known) in
        [(None, PUBLIC), (Some(other), other), (None, other), (None, Ipv4Addr::UNSPECIFIED)]
    {
        bench.router.external_address = told;
        assert_eq!(bench.run(120), ["search"]);
        assert_eq!(outcome(&bench).external_address, Some(known));
    }
    assert_eq!(outcome(&bench).problem, Some(Problem::NoPublicAddress));
}

#[test]
fn a_refused_call_is_repeated_from_the_node_and_then_after_a_search() {
    let mut bench =
        started(&[Upnp], |it| it.scripted = vec![("AddPortMapping", Err(606)); 2].into());
    assert_eq!(bench.run(5), ["search", ADD, "AddPortMapping 3600 from node"]);
    assert_eq!(outcome(&bench).problem, Some(Problem::NotAllowed));
    assert_eq!(bench.run(1), ["search", ADD, READ]);
}

#[test]
fn a_conflict_with_the_own_vip_is_fine_and_one_with_a_former_vip_is_deleted() {
    let mut bench = started(&[Upnp], |_| ());
    bench.run(5);
    bench.router.scripted.push_back(("AddPortMapping", Err(718)));
    bench.move_to_other_node();
    assert_eq!(bench.run(1), ["search", ADD, READ]);
    assert_eq!(outcome(&bench).problem, None);
    bench.specs.clear();
    bench.set("192.0.2.11:80/TCP", spec());
    assert_eq!(bench.run(5), [ADD, READ, "DeletePortMapping", ADD, READ]);
    bench.specs.clear();
    bench.set(WEB, MappingSpec { cluster: "other".to_owned(), ..spec() });
    assert_eq!(bench.run(1), [ADD, READ]);
    assert_eq!(outcome(&bench).problem, Some(Problem::PortTaken("192.0.2.11".parse().ok())));
}

#[test]
fn another_external_port_is_kept_only_while_it_is_allowed() {
    for method in Method::ALL {
        let mut bench = started(&[method], |it| drop(it.table.insert(80, foreign())));
        for (allow_other_port, ports) in [(false, &[80][..]), (true, &[80, 81]), (false, &[80])] {
            bench.set(WEB, MappingSpec { allow_other_port, ..spec() });
            bench.run(100);
            assert!(bench.router.table.keys().eq(ports), "{bench:?}");
            assert_eq!(outcome(&bench).problem.is_none(), allow_other_port);
        }
    }
}

#[test]
fn a_pinhole_is_updated_and_deleted_by_its_id() {
    let mut bench = Bench::new(&[Upnp]);
    bench.set(WEB6, MappingSpec { lease_seconds: 0, ..spec() });
    assert_eq!(bench.run(5), ["search", FIREWALL, "AddPinhole 86400"]);
    bench.router.scripted.push_back(("UpdatePinhole", Err(704)));
    bench.set(WEB6, spec());
    assert_eq!(bench.run(5), [FIREWALL, "UpdatePinhole 7", "AddPinhole 3600"]);
    bench.specs.values_mut().for_each(|spec| spec.remove = true);
    bench.move_to_other_node();
    assert_eq!(bench.run(5), ["search", FIREWALL, "DeletePinhole 7"]);
}

#[test]
fn no_pinhole_is_requested_of_a_firewall_that_is_off_or_allows_none() {
    for (name, problem) in
        [("FirewallEnabled", None), ("InboundPinholeAllowed", Some(Problem::PinholesDisabled))]
    {
        let mut bench = Bench::new(&[Upnp]);
        bench.router.scripted = vec![(FIREWALL, Ok(format!("<{name}>0</{name}>"))); 2].into();
        bench.set(WEB6, spec());
        assert_eq!(bench.run(3), ["search", FIREWALL]);
        assert_eq!(outcome(&bench).problem, problem);
    }
}

#[test]
fn a_record_alone_deletes_nothing_of_other_hosts() {
    let recorded = |grant| MappingSpec { recorded: Some(grant), remove: true, ..spec() };
    for code in [501, 714] {
        let mut bench = Bench::new(&[Upnp]);
        bench.router.table.insert(443, foreign());
        bench.router.scripted.push_back((READ, Err(code)));
        bench.set(WEB, recorded(Grant::new(Upnp, 443)));
        let requests = bench.run(60);
        assert!(
            outcome(&bench).removed && !requests.iter().any(|it| it.contains("Delete")),
            "{requests:?}"
        );
    }
    let mut bench = Bench::new(&[Upnp]);
    bench.router.scripted.push_back(("DeletePinhole", Err(606)));
    bench.set(WEB6, recorded(Grant { pinhole: Some(3), ..Grant::new(Upnp, 8443) }));
    assert_eq!(bench.run(1), ["search", FIREWALL, "DeletePinhole 3"]);
}

#[test]
fn the_removal_of_a_permanent_mapping_is_not_given_up() {
    let mut bench = started(&[Upnp], |router| router.leases = Leases::OnlyPermanent);
    bench.run(60);
    bench.router.methods.clear();
    bench.set(WEB, MappingSpec { remove: true, ..spec() });
    bench.run(5_000);
    bench.router.methods = vec![Upnp];
    bench.run(200);
    assert!(outcome(&bench).removed && bench.router.table.is_empty());
}
