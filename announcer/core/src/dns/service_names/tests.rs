use super::*;
use crate::planner::tests::service;
use types::address::Family;
use types::kubernetes::Ingress;

fn vips(addresses: &[&str]) -> Vec<Vip> {
    addresses.iter().map(|text| text.parse().unwrap()).collect()
}

fn no_answer() -> LookupError {
    LookupError::NoAnswer("no such name".to_owned())
}

/// Returns the Service with these addresses in its annotation and in its status.
fn requesting(list: &str, reported: &[&str]) -> Service {
    let entry = |vip: Vip| Ingress { ip: vip.ip(), is_vip: true, ports: Vec::new() };
    Service { ingress: vips(reported).into_iter().map(entry).collect(), ..service("web", list) }
}

/// Names of Services of which each resolves to these addresses, or to none.
fn names(mode: DnsMode, resolved: &[(&str, &[&str])]) -> ServiceNames {
    let mut names = ServiceNames::new(mode);
    let result = |addresses: &[&str]| match vips(addresses) {
        vips if vips.is_empty() => Err(no_answer()),
        vips => Ok(vips.into_iter().collect()),
    };
    let resolved = resolved.iter().map(|(name, addresses)| ((*name).to_owned(), result(addresses)));
    names.apply(resolved.collect());
    names
}

/// Returns the addresses of `service`, and checks that they stay the same once its status has them.
fn addresses(names: &ServiceNames, service: &Service) -> String {
    let sources = service.address_sources().unwrap();
    let of = |reported: &[Vip]| names.addresses(service, &sources, reported);
    let reported: Vec<Vip> =
        service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok()).collect();
    let addresses = of(&reported);
    let written: Vec<Vip> = addresses.iter().filter_map(|request| request.vip()).collect();
    assert_eq!(of(&written), addresses, "with these in the status");
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

const ANSWER: &[&str] = &["192.0.2.1", "192.0.2.2", "2001:db8::1"];

#[test]
fn dns_mode_and_service_families_select_addresses() {
    let (v4, v6) = (Family::V4, Family::V6);
    for (mode, families, expected) in [
        (DnsMode::First, vec![], "192.0.2.1"),
        (DnsMode::First, vec![v6, v4], "192.0.2.1"),
        (DnsMode::First, vec![v6], "2001:db8::1"),
        (DnsMode::Dual, vec![v4, v6], "192.0.2.1 2001:db8::1"),
        (DnsMode::Dual, vec![v4], "192.0.2.1"),
    ] {
        let names = names(mode, &[("web.example", ANSWER)]);
        let service = Service { families: families.clone(), ..requesting("web.example", &[]) };
        assert_eq!(addresses(&names, &service), expected, "{mode:?} {families:?}");
    }
}

#[test]
fn status_address_stays_while_name_resolves_to_it() {
    let names = names(DnsMode::First, &[("web.example", ANSWER)]);
    assert_eq!(addresses(&names, &requesting("web.example", &["192.0.2.2"])), "192.0.2.2");
    assert_eq!(addresses(&names, &requesting("web.example", &["192.0.2.9"])), "192.0.2.1");
}

#[test]
fn mixed_list_uses_names_and_addresses() {
    let names = names(DnsMode::First, &[("a.example", ANSWER), ("b.example", &["192.0.2.1"])]);
    for (list, reported, expected) in [
        ("192.0.2.9,a.example", &[][..], "192.0.2.9 192.0.2.1"),
        ("a.example,192.0.2.1", &["192.0.2.1"], "192.0.2.2 192.0.2.1"),
        ("b.example,a.example", &["192.0.2.2"], "192.0.2.1 192.0.2.2"),
        ("a.example,b.example", &[], "192.0.2.1"),
        ("b.example,::", &[], "192.0.2.1 ::"),
    ] {
        assert_eq!(addresses(&names, &requesting(list, reported)), expected, "{list}");
    }
}

#[test]
fn status_addresses_stay_while_name_is_unresolved() {
    let names = names(DnsMode::First, &[("gone.example", &[]), ("web.example", &["192.0.2.1"])]);
    for (list, expected) in [
        ("gone.example", "192.0.2.8 192.0.2.9"),
        ("not-yet.example", "192.0.2.8 192.0.2.9"),
        ("gone.example,192.0.2.9", "192.0.2.9 192.0.2.8"),
        ("web.example", "192.0.2.1"),
    ] {
        let service = requesting(list, &["192.0.2.8", "192.0.2.9"]);
        assert_eq!(addresses(&names, &service), expected, "{list}");
    }
    let ipv6 = vec![Family::V6];
    let service = Service { families: ipv6, ..requesting("web.example", &["2001:db8::9"]) };
    assert_eq!(addresses(&names, &service), "2001:db8::9", "it has no address of that family");
}

#[test]
fn first_unresolved_name_is_reported_with_reason() {
    let mut names = names(DnsMode::First, &[("gone.example", &[]), ("web.example", ANSWER)]);
    let mut unresolved = |list: &str, families: &[Family]| {
        let service = Service { families: families.to_vec(), ..requesting(list, &[]) };
        names.update_service(&service.key, Some(&service));
        names.first_unresolved_name(&service).map(|name| name.to_string())
    };
    assert_eq!(unresolved("web.example,192.0.2.9", &[]), None);
    let gone = "cannot resolve gone.example: no such name";
    assert_eq!(unresolved("web.example,gone.example", &[]).as_deref(), Some(gone));
    let waiting = "waiting for the addresses of new.example";
    assert_eq!(unresolved("new.example", &[]).as_deref(), Some(waiting));
    assert_eq!(unresolved("web.example", &[Family::V6]), None);
    names.apply([("web.example".to_owned(), Ok(vips(&ANSWER[..1]).into_iter().collect()))].into());
    let service = Service { families: vec![Family::V6], ..requesting("web.example", &[]) };
    names.update_service(&service.key, Some(&service));
    let family = "cannot resolve web.example: no IPv6 address, as required by spec.ipFamilies";
    assert_eq!(
        names.first_unresolved_name(&service).map(|reason| reason.to_string()).as_deref(),
        Some(family)
    );
}
