use crate::egress::networks::{FoundNetworks, NetworkKind};
use crate::egress::plan::{ControlPlaneAddresses, EgressAddress, EgressPlan, EgressService, Ports};
use crate::egress::pods::LocalPod;
use crate::egress::report::Problem;
use crate::egress::rules::Translation;
use crate::egress::{Facts, GRACE_TIME, MAX_RESTART_TIME, PROBLEM_DELAY, Translator};
use crate::model::config::EgressConfig;
use crate::model::interface::InterfaceName;
use crate::model::port_blocks::{AnswerPlan, Block};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::egress::{EgressRequest, parse_networks};
use types::kubernetes::{NodeName, ObjectKey};
use types::state_machine::Time;

const BLOCK: Block = Block::of(24_576);

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn vip() -> Vip {
    Vip::new(ip("192.0.2.10")).unwrap()
}

fn node() -> NodeName {
    NodeName("n1".to_owned())
}

/// One pod with both families on a node that has a confirmed block of an IPv4 address.
fn facts(request: EgressRequest) -> Facts {
    let (key, ips) = (ObjectKey::new("shop", "mail"), vec![ip("10.244.1.2"), ip("fd44::2")]);
    let service =
        EgressService { request, vips: vec![vip()], local: [ips[0]].into(), ..Default::default() };
    let answers = AnswerPlan {
        interface: InterfaceName("eth0".to_owned()),
        created: 0,
        is_owner: false,
        holders: [(node(), vec![BLOCK])].into(),
        service_ports: Arc::default(),
    };
    let address = EgressAddress {
        answers: Arc::new(answers),
        pods: [(node(), service.local.clone())].into(),
        own_ports: Some(Ports::Range(BLOCK.ports())),
        next_holders: Default::default(),
        has_news: false,
        open_ports: None,
    };
    let plan = EgressPlan {
        services: [(key.clone(), Arc::new(service))].into(),
        addresses: [(vip(), Arc::new(address))].into(),
        cluster: ControlPlaneAddresses {
            vips: [ip("192.0.2.5")].into(),
            api_servers: [ip("198.51.100.1")].into(),
        },
    };
    let mut facts = Facts {
        plan: Arc::new(plan),
        pods: Some(Arc::new(
            [(key, LocalPod { name: "mail".into(), uid: "u".into(), ips })].into(),
        )),
        networks: FoundNetworks {
            pods: parse_networks("10.244.1.0/24,10.244.2.0/24,fd44::/64").unwrap(),
            services: parse_networks("10.43.0.0/16,fd43::/112").unwrap(),
            nodes: vec![ip("192.0.2.2")],
        },
        ..Facts::default()
    };
    facts.answers.confirmed.insert(vip(), BLOCK);
    facts
}

fn translations(facts: &Facts, config: EgressConfig) -> Vec<Translation> {
    let mut translator = Translator::new(Time::START, node(), config, false);
    translator.update(Time::START, facts).rules.unwrap().translations
}

fn translated(facts: &Facts, config: EgressConfig) -> Vec<&'static str> {
    let all = [
        "10.0.0.1",
        "10.43.0.1",
        "10.244.2.2",
        "169.254.169.254",
        "192.0.2.2",
        "192.0.2.5",
        "198.51.100.1",
    ];
    let translation = translations(facts, config).remove(0);
    all.into_iter().filter(|text| translation.applies_to(ip(text), None)).collect()
}

#[test]
fn annotations_and_settings_decide_what_is_inside_the_cluster() {
    let config = EgressConfig::default;
    assert_eq!(
        translated(&facts(EgressRequest::default()), config()),
        ["10.0.0.1", "198.51.100.1"]
    );
    let request =
        EgressRequest { includes_internal: true, excludes_api_servers: true, ..Default::default() };
    let facts = facts(request);
    assert_eq!(translated(&facts, config()), ["10.0.0.1", "10.43.0.1", "10.244.2.2", "192.0.2.2"]);
    let forced = EgressConfig { always_excludes_internal: true, ..config() };
    assert_eq!(translated(&facts, forced.clone()), ["10.0.0.1"]);
    let set = EgressConfig { service_networks: parse_networks("10.0.0.0/24").unwrap(), ..forced };
    assert_eq!(translated(&facts, set), ["10.43.0.1"]);
}

#[test]
fn networks_of_nodes_that_do_not_have_the_pod_count_as_unknown() {
    let mut facts = facts(EgressRequest::default());
    facts.networks.pods = parse_networks("172.16.0.0/24").unwrap();
    assert_eq!(translated(&facts, EgressConfig::default()), ["10.244.2.2", "198.51.100.1"]);
    let mut translator = Translator::new(Time::START, node(), EgressConfig::default(), false);
    assert_eq!(translator.update(Time::START, &facts).reports[0].problems, []);
    assert_eq!(translator.next_timeout(), Some(Time::START + PROBLEM_DELAY));
    let problems =
        translator.update(Time::START + PROBLEM_DELAY, &facts).reports.remove(0).problems;
    assert_eq!(problems, [Problem::NetworkUnknown(NetworkKind::Pods, Family::V4)]);
}

#[test]
fn strict_service_drops_the_family_that_it_has_no_address_of() {
    let all = translations(
        &facts(EgressRequest { is_strict: true, ..Default::default() }),
        EgressConfig::default(),
    );
    let sources: Vec<_> = all.iter().map(|one| (one.family, one.source_ip())).collect();
    assert_eq!(sources, [(Family::V4, Some(vip().ip())), (Family::V6, None)]);
}

#[test]
fn ports_stay_in_use_for_a_while_without_confirmation() {
    let (mut facts, start) = (facts(EgressRequest::default()), Time::START);
    let mut translator = Translator::new(start, node(), EgressConfig::default(), false);
    let confirmed = translator.update(start, &facts).rules;
    facts.answers.confirmed.clear();
    assert_eq!(translator.update(start, &facts).rules, confirmed);
    assert_eq!(translator.next_timeout(), Some(start + GRACE_TIME));
    let outcome = translator.update(start + GRACE_TIME, &facts);
    assert_eq!(outcome.rules.unwrap().translations, []);
    assert_eq!(outcome.reports[0].covered_pods().count(), 0);
}

#[test]
fn inherited_tables_stay_until_the_ports_are_confirmed_or_time_is_up() {
    let (confirmed, start) = (facts(EgressRequest::default()), Time::START);
    let unconfirmed = Facts { answers: Default::default(), ..confirmed.clone() };
    let mut translator = Translator::new(start, node(), EgressConfig::default(), true);
    assert_eq!(translator.update(start, &unconfirmed).rules, None);
    assert!(translator.clone().update(start, &confirmed).rules.is_some());
    assert!(translator.update(start + MAX_RESTART_TIME, &unconfirmed).rules.is_some());
}
