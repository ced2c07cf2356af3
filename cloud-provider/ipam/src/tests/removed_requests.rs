//! Services whose user has removed the request for an address, and edits that only look like that.

use super::cluster::{IpamFixture, annotated, dual_stack, outside_subnets, port, reason, service};
use types::kubernetes::{Service, ServiceKey};
use types::ready::{Problem, Ready, occupied_message};
use types::reason::Reason;

const POOLS: &[(&str, &str)] = &[("range-global", "10.0.0.1-10.0.0.9,2001:db8::1-2001:db8::9")];

type Field = fn(&mut Service) -> &mut Option<String>;
const SPEC: Field = |service| &mut service.load_balancer_ip;
const ANNOTATION: Field = |service| &mut service.loadbalancer_ips;

/// Returns an applied Service that had 10.0.0.1 from the pool, and now asks for `address` in `field`.
fn with_request(field: Field, address: &str) -> (IpamFixture, ServiceKey) {
    let (mut fixture, key) = with_edited_request(field, address);
    fixture.edit(&key, |service| {
        service.options.applied.service = true;
        service.options.applied.same_load_balancer_ip =
            !service.options.by_provider.load_balancer_ip;
    });
    (fixture, key)
}

/// The same for a Service of Helm 3, OpenTofu or `kubectl edit`.
fn with_edited_request(field: Field, address: &str) -> (IpamFixture, ServiceKey) {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let key = fixture.store(service("shop", "web"));
    fixture.settle();
    fixture.edit(&key, |service| *field(service) = Some(address.to_owned()));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), address);
    (fixture, key)
}

#[test]
fn address_that_cannot_work_is_replaced_whenever_the_nodes_report_it() {
    let occupied = occupied_message("10.0.0.5".parse().unwrap());
    let refusal = |reason, text| Ready::NotAnnounced(Box::new(Problem::new(reason, text)));
    for (address, report) in [
        ("192.0.2.7", outside_subnets()),
        ("10.0.0.5", refusal(Reason::AddressConflict, occupied.as_str())),
        ("10.0.0.255", refusal(Reason::AddressTaken, "")),
        ("0.0.0.0", refusal(Reason::NoAddress, "")),
    ] {
        for (field, is_late) in
            [(SPEC, false), (SPEC, true), (ANNOTATION, false), (ANNOTATION, true)]
        {
            let (mut fixture, key) = with_request(field, address);
            if !is_late {
                assert_eq!(fixture.report(&key, report.clone()), address);
            }
            fixture.edit(&key, |service| *field(service) = None);
            fixture.restart(POOLS);
            fixture.settle();
            if is_late {
                fixture.restart(POOLS);
                fixture.report(&key, report.clone());
            }
            assert_eq!(fixture.addresses(&key), "10.0.0.1", "{address}, late: {is_late}");
        }
    }
}

#[test]
fn working_address_stays_through_a_later_outage() {
    for field in [SPEC, ANNOTATION] {
        let (mut fixture, key) = with_request(field, "10.0.0.50");
        fixture.report(&key, Ready::Announced);
        fixture.edit(&key, |service| *field(service) = None);
        fixture.settle();
        fixture.restart(POOLS);
        assert_eq!(fixture.report(&key, outside_subnets()), "10.0.0.50");
    }
}

#[test]
fn leased_address_stays_through_a_later_outage_of_the_server() {
    let (mut fixture, key) = with_request(SPEC, "10.0.0.50");
    fixture.report(&key, Ready::Announced);
    fixture.edit(&key, |service| {
        service.load_balancer_ip = Some("0.0.0.0".to_owned());
        service.options.dhcp.get_or_insert_default().record = Some("a lease".to_owned());
    });
    fixture.settle();
    fixture.edit(&key, |service| service.load_balancer_ip = None);
    fixture.settle();
    let expired = Ready::NotAnnounced(Box::new(Problem::new(Reason::NoAddress, "")));
    assert_eq!(fixture.report(&key, expired), "0.0.0.0");
}

#[test]
fn address_goes_only_to_a_service_of_the_same_namespace_that_needs_the_port() {
    let cases = [("shop", 80, "10.0.0.1"), ("shop", 81, "10.0.0.5"), ("lab", 80, "10.0.0.5")];
    for (namespace, number, expected) in cases {
        for fields in [&[SPEC][..], &[ANNOTATION], &[SPEC, ANNOTATION]] {
            let (mut fixture, key) = with_request(fields[0], "10.0.0.5");
            fixture.report(&key, Ready::Announced);
            fixture.edit(&key, |service| fields.iter().for_each(|field| *field(service) = None));
            fixture.settle();
            let ports = vec![port(number)];
            fixture.serve(Service { ports, ..annotated(namespace, "next", "10.0.0.5") });
            assert_eq!(fixture.report(&key, Ready::Announced), expected);
            assert_eq!(fixture.plan().refusals.is_empty(), namespace == "shop");
        }
    }
}

#[test]
fn edits_that_look_like_a_removal_move_nothing() {
    let edits: [fn(&mut Service); 5] = [
        // A client-side apply moves the request to the annotation.
        |service| {
            service.load_balancer_ip = None;
            service.options.applied.same_annotation = true;
        },
        // So does a server-side apply.
        |service| {
            service.load_balancer_ip = None;
            service.options.applied.annotation = true;
        },
        // A tool strips what the provider has written.
        |service| {
            service.loadbalancer_ips = None;
            service.options.allocation_record = None;
        },
        // The request was removed under 0.6.0.
        |service| {
            service.load_balancer_ip = None;
            service.options.allocation_record = Some("addresses=192.0.2.7".into());
        },
        |service| *service = dual_stack(service.clone()),
    ];
    for (number, edit) in edits.into_iter().enumerate() {
        let (mut fixture, key) = with_request(SPEC, "192.0.2.7");
        fixture.report(&key, outside_subnets());
        fixture.serve(annotated("shop", "waiting", "192.0.2.7"));
        fixture.edit(&key, edit);
        fixture.settle();
        assert!(fixture.addresses(&key).starts_with("192.0.2.7"), "edit {number}");
    }
}

#[test]
fn family_that_the_provider_adds_to_the_annotation_of_a_user_is_no_removal() {
    let (mut fixture, key) = with_request(ANNOTATION, "192.0.2.7");
    fixture.report(&key, outside_subnets());
    fixture.edit(&key, |service| *service = dual_stack(service.clone()));
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "192.0.2.7,2001:db8::1");
}

#[test]
fn all_working_addresses_of_a_removed_annotation_stay() {
    let (mut fixture, key) = with_request(ANNOTATION, "10.0.0.50,2001:db8::50");
    fixture.edit(&key, |service| *service = dual_stack(service.clone()));
    fixture.report(&key, Ready::Announced);
    fixture.edit(&key, |service| service.loadbalancer_ips = None);
    fixture.settle();
    assert_eq!(fixture.addresses(&key), "10.0.0.50,2001:db8::50");
}

#[test]
fn service_without_both_fields_returns_to_its_pool_with_a_warning() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let key = fixture.store(annotated("shop", "web", "10.0.0.50"));
    fixture.report(&key, Ready::Announced);
    fixture.edit(&key, |service| service.loadbalancer_ips = None);
    let warning = fixture.plan().writes[&key].replacement_warning.clone().unwrap();
    assert!(warning.starts_with("10.0.0.50 was replaced by 10.0.0.1"), "{warning}");
}

#[test]
fn warning_that_hides_the_wrong_subnet_leaves_the_check_open() {
    let (mut fixture, key) = with_request(SPEC, "192.0.2.7");
    fixture.edit(&key, |service| service.load_balancer_ip = None);
    fixture.report(&key, Ready::WithWarning(Box::new(Problem::new(Reason::UpdateUndone, ""))));
    assert_eq!(fixture.report(&key, outside_subnets()), "10.0.0.1");
}

#[test]
fn spec_that_is_removed_without_an_applied_manifest_renumbers_nothing() {
    // The second is what 0.7.0 wrote while the Service had no pods.
    for record in [None, Some("addresses=192.0.2.7;request=removed;check=pending")] {
        let (mut fixture, key) = with_edited_request(SPEC, "192.0.2.7");
        fixture.edit(&key, |service| {
            service.load_balancer_ip = None;
            if let Some(record) = record {
                service.options.allocation_record = Some(record.into());
            }
        });
        fixture.restart(POOLS);
        assert_eq!(fixture.report(&key, outside_subnets()), "192.0.2.7");
        // A later change of the tool finds no removal either.
        fixture.edit(&key, |service| service.options.applied.service = true);
        assert_eq!(fixture.report(&key, outside_subnets()), "192.0.2.7");
    }
}

#[test]
fn annotation_that_is_removed_without_an_applied_manifest_still_counts() {
    let (mut fixture, key) = with_edited_request(ANNOTATION, "192.0.2.7");
    fixture.edit(&key, |service| service.loadbalancer_ips = None);
    fixture.settle();
    assert_eq!(fixture.report(&key, outside_subnets()), "10.0.0.1");
}

#[test]
fn service_without_an_applied_manifest_gives_its_address_to_no_other() {
    for fields in [&[SPEC][..], &[ANNOTATION], &[SPEC, ANNOTATION]] {
        let (mut fixture, key) = with_edited_request(fields[0], "10.0.0.5");
        fixture.report(&key, Ready::Announced);
        fixture.edit(&key, |service| fields.iter().for_each(|field| *field(service) = None));
        fixture.settle();
        let canary = fixture.store(annotated("shop", "canary", "10.0.0.5"));
        assert_eq!(reason(&fixture.settle(), &canary), Some(Reason::StaticConflict));
        assert_eq!(fixture.addresses(&key), "10.0.0.5");
    }
}

#[test]
fn spec_that_is_set_and_removed_beside_an_applied_manifest_renumbers_nothing() {
    let mut fixture = IpamFixture::with_pools(POOLS);
    let mut web = service("shop", "web");
    web.options.applied.service = true;
    let key = fixture.store(web);
    for spec in [None, Some("192.0.2.7".to_owned()), None] {
        fixture.edit(&key, |service| service.load_balancer_ip = spec);
        fixture.settle();
    }
    assert_eq!(fixture.report(&key, outside_subnets()), "192.0.2.7");
}

#[test]
fn address_is_not_given_to_a_service_that_has_it_only_in_a_field_that_does_not_count() {
    let (mut fixture, key) = with_request(ANNOTATION, "10.0.0.5");
    fixture.report(&key, Ready::Announced);
    fixture.edit(&key, |service| service.loadbalancer_ips = None);
    fixture.store(annotated("shop", "mail", "10.0.0.7"));
    fixture.settle();
    let mut canary = annotated("shop", "canary", "10.0.0.7");
    canary.load_balancer_ip = Some("10.0.0.5".to_owned());
    let canary = fixture.store(canary);
    assert_eq!(reason(&fixture.settle(), &canary), Some(Reason::StaticConflict));
    assert_eq!(fixture.addresses(&key), "10.0.0.5");
}
