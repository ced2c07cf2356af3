//! Reasons why Services are not announced.

use super::*;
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

proptest! {
    #![proptest_config(property_cases::slow(256))]

    #[test]
    fn services_without_a_reason_are_those_in_vip_groups(events in events()) {
        let mut planner = Planner::new(config());
        events.into_iter().for_each(|event| drop(planner.handle_input(Time::START, event)));
        let plan = plan(planner.state(), &config());
        let planned: BTreeSet<_> = groups(&plan).flat_map(|group| &group.services).map(|key| key.to_string()).collect();
        let (announced, others): (Vec<_>, Vec<_>) =
            planner.service_report().services.into_iter().partition(|entry| entry.announced);
        prop_assert_eq!(announced.into_iter().map(|entry| entry.service).collect::<BTreeSet<_>>(), planned);
        prop_assert!(others.iter().all(|entry| entry.cause.is_some() && entry.why.is_some()));
    }
}
