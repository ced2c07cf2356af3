//! Reasons why Services are not announced.

use super::histories::histories;
use super::one_service::{Fixture, installed, owned};
use super::*;
use crate::model::state::ownership::OwnershipEvent;
use types::node_status::problem::ServiceCause;

#[test]
fn unannounced_service_has_a_reason() {
    let foreign = Some("example.com/lb".to_owned());
    let services = [
        (None, service("a", "192.0.2.1")),
        (Some("addressTaken"), service("b", "192.0.2.1")),
        (Some("addressInvalid"), service("c", "192.0.2.300")),
        (Some("noAddress"), service("d", "")),
        (Some("dhcp"), service("e", "0.0.0.0")),
        (Some("ignored"), Service { ignored: true, ..service("f", "192.0.2.2") }),
        (Some("class"), Service { load_balancer_class: foreign, ..service("g", "192.0.2.2") }),
        (Some("deleting"), Service { deleting: true, ..service("h", "192.0.2.2") }),
        (
            Some("noEndpoints"),
            Service { traffic_policy: TrafficPolicy::Local, ..service("i", "192.0.2.3") },
        ),
        (
            Some("interface"),
            Service { interface: Some("eth9".to_owned()), ..service("j", "192.0.2.4") },
        ),
    ];
    let port = ServicePort { protocol: Protocol::Tcp, port: 80 };
    let mut planner = Planner::new(config());
    for (_, service) in &services {
        let service = Service { ports: vec![port], ..service.clone() };
        let endpoint = endpoint(&service);
        planner.handle_input(Time::START, Event::Cluster(ClusterEvent::ServiceUpdated(service)));
        planner.handle_input(Time::START, endpoint);
    }
    let causes = |planner: &Planner| -> Vec<_> {
        planner
            .service_report()
            .services
            .into_iter()
            .map(|entry| Some(entry.cause?.to_string()))
            .collect()
    };
    assert_eq!(causes(&planner), vec![Some("starting".to_owned()); services.len()]);
    start().into_iter().for_each(|event| drop(planner.handle_input(Time::START, event)));
    let expected: Vec<_> = services.iter().map(|(cause, _)| cause.map(str::to_owned)).collect();
    assert_eq!(causes(&planner), expected);
}

#[test]
fn advice_about_a_class_fits_the_default_of_the_cloud_provider() {
    let mut config = config();
    (config.class.name, config.class.accept_unset) = ("ours".to_owned(), true);
    let foreign = Service { load_balancer_class: Some("other".to_owned()), ..service("a", "") };
    let reason = crate::model::problems::NotAnnouncedReason::ForeignClass;
    assert!(reason.problem(&foreign, &config.class).remedy.contains("without a class"));
    config.class.accept_unset = false;
    assert!(reason.problem(&foreign, &config.class).remedy.contains("with class ours"));
}

#[test]
fn unsupported_only_mode_announces_nothing() {
    let config = Config {
        arp: false,
        unsupported_mode: Some(crate::model::config::UnusableMode::Unsupported("WireGuard")),
        ..config()
    };
    let mut planner = Planner::new(config);
    let service = service("a", "192.0.2.1");
    let events =
        [Event::Cluster(ClusterEvent::ServiceUpdated(service.clone())), endpoint(&service)];
    for event in start().into_iter().chain(events) {
        planner.handle_input(Time::START, event);
    }
    let [report] = planner.service_report().services.try_into().unwrap();
    assert_eq!(report.cause, Some(ServiceCause::ModeUnsupported));
    assert!(report.why.unwrap().starts_with("WireGuard is not supported yet"));
}

#[test]
fn conflict_is_reported_until_the_other_host_has_gone() {
    let mut fixture = Fixture::new(config(), service("web", "192.0.2.1"));
    let conflict = OwnershipEvent::AddressConflictConfirmed("192.0.2.1".parse().unwrap());
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[])]);
    assert!(fixture.planner.service_report().services[0].announced, "the probes still run");
    fixture.input([Event::Ownership(conflict)]);
    let report = fixture.planner.service_report();
    assert_eq!(report.services[0].cause, Some(ServiceCause::NotReady));
    assert!(report.not_announced.is_empty(), "doctor cannot know that");
    fixture.run(1);
    assert_eq!(report.services[0].why.as_deref(), Some(fixture.message()));
    fixture.input([owned(1, &["192.0.2.1"]), installed("192.0.2.1")]);
    fixture.run(1);
    assert!(fixture.planner.service_report().services[0].announced);
}

#[test]
fn missing_name_of_an_owner_does_not_count_against_a_true_condition() {
    let mut with_lease = service("web", "192.0.2.1");
    with_lease.options.lease_name = Some("red".to_owned());
    let with_interface =
        Service { interface: Some("eth0".to_owned()), ..service("web", "192.0.2.1") };
    for web in [with_lease, with_interface] {
        let mut fixture = Fixture::new(config(), web);
        fixture.input([endpoint(&fixture.web.clone()), owned(1, &[])]);
        assert!(!fixture.planner.service_report().services[0].announced, "no node has had it");
        fixture.set_ready(types::ready::Ready::Announced);
        assert!(fixture.planner.service_report().services[0].announced);
        fixture.run(11);
        assert!(!fixture.planner.service_report().services[0].announced, "it has lasted");
    }
}

#[test]
fn failover_and_warning_leave_a_service_announced() {
    for address in ["192.0.2.1", "198.51.100.1"] {
        let mut fixture = Fixture::announced(service("web", address));
        let lost = Event::Ownership(OwnershipEvent::OwnershipChanged(BTreeMap::new()));
        for event in [lost, owned(2, &[]), owned(2, &[address]), installed(address)] {
            fixture.input([event]);
            fixture.run(1);
            assert!(fixture.planner.service_report().services[0].announced, "{address}");
        }
    }
}

proptest! {
    #![proptest_config(property_cases::slow(256))]

    #[test]
    fn services_that_are_not_refused_are_those_in_vip_groups(events in events()) {
        let mut planner = Planner::new(config());
        events.into_iter().for_each(|event| drop(planner.handle_input(Time::START, event)));
        let plan = plan(planner.state(), &config());
        let planned: BTreeSet<_> = groups(&plan).flat_map(|group| &group.services).map(|key| key.to_string()).collect();
        let (announced, others): (Vec<_>, Vec<_>) =
            planner.service_report().services.into_iter().partition(|entry| !entry.is_refused());
        prop_assert_eq!(announced.into_iter().map(|entry| entry.service).collect::<BTreeSet<_>>(), planned);
        prop_assert!(others.iter().all(|entry| entry.cause.is_some() && entry.why.is_some()));
    }

    #[test]
    fn service_that_its_condition_calls_dark_is_never_announced(history in histories()) {
        history.play(|planner, plan| {
            let report = planner.service_report();
            for (service, entry) in planner.state().common.cluster.services().zip(&report.services) {
                let update = plan.writes.status_updates.get(&service.key);
                let next = update.and_then(|update| update.conditions.as_ref()?.ready.as_ref());
                let is_dark = service.ready().or(next).is_some_and(|ready| !ready.is_true());
                assert!(!is_dark || !entry.announced, "{service:?} {update:?}");
                assert_eq!((entry.cause.is_none(), entry.why.is_none()), (entry.announced, entry.announced));
            }
        });
    }
}
