mod connections;

use crate::egress::networks::{FoundNetworks, NetworkKind};
use crate::egress::plan::{ControlPlaneAddresses, EgressAddress, EgressPlan, EgressService, Ports};
use crate::egress::pods::{LocalPod, listed_uids};
use crate::egress::record::SpareBlock;
use crate::egress::report::Problem;
use crate::egress::rules::{EgressRules, Translation};
use crate::egress::{
    Facts, GRACE_TIME, MAX_RESTART_TIME, PROBLEM_DELAY, Translator, WAITING_POD_DELAY,
};
use crate::model::config::EgressConfig;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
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
        has_owner: true,
        answers: Arc::new(answers),
        pods: [(node(), service.local.clone())].into(),
        own_ports: Some(Ports::Range(BLOCK.ports())),
        next_holders: Default::default(),
        own_blocks_changed: false,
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
            [(key, LocalPod { name: "mail".into(), uid: "u".into(), ips, is_waiting: false })]
                .into(),
        )),
        networks: FoundNetworks {
            pods: parse_networks("10.244.1.0/24,10.244.2.0/24,fd44::/64").unwrap(),
            own_pods: parse_networks("10.244.1.0/24,fd44::/64").unwrap(),
            services: parse_networks("10.43.0.0/16,fd43::/112").unwrap(),
            nodes: vec![ip("192.0.2.2")],
        },
        ..Facts::default()
    };
    facts.answers.confirmed.insert(vip(), BLOCK);
    add_subnet(&mut facts, "eth0", "192.0.2.2");
    facts
}

fn interface(name: &str) -> InterfaceName {
    InterfaceName(name.to_owned())
}

fn add_subnet(facts: &mut Facts, name: &str, address: &str) {
    Arc::make_mut(&mut facts.host).apply(NetworkEvent::AddressUpdated(HostAddress {
        interface: interface(name),
        ip: ip(address),
        prefix_len: 24,
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    }));
}

fn set_default_route(facts: &mut Facts, name: &str) {
    let event = NetworkEvent::DefaultInterfaceChanged(Some(interface(name)));
    Arc::make_mut(&mut facts.host).apply(event);
}

fn address(facts: &mut Facts) -> &mut EgressAddress {
    Arc::make_mut(Arc::make_mut(&mut facts.plan).addresses.get_mut(&vip()).unwrap())
}

/// Makes the node the owner, with all ports.
fn make_alone(facts: &mut Facts) {
    let address = address(facts);
    address.own_ports = Some(Ports::All);
    let answers = Arc::make_mut(&mut address.answers);
    answers.is_owner = true;
    answers.holders.clear();
}

fn rules(facts: &Facts) -> EgressRules {
    let mut translator = Translator::new(Time::START, node(), EgressConfig::default(), false);
    translator.update(Time::START, facts).rules.unwrap()
}

fn lasting_problems(facts: &Facts) -> Vec<Problem> {
    let mut translator = Translator::new(Time::START, node(), EgressConfig::default(), false);
    translator.update(Time::START, facts);
    translator.update(Time::START + WAITING_POD_DELAY, facts).reports.remove(0).problems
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
fn own_address_has_no_snat() {
    for includes_internal in [false, true] {
        let facts = facts(EgressRequest { includes_internal, ..Default::default() });
        let translation = translations(&facts, EgressConfig::default()).remove(0);
        assert!(!translation.applies_to(vip().ip(), None));
        assert!(translation.applies_to(ip("192.0.2.12"), None));
    }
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
    assert_eq!(outcome.reports[0].covered_pods().len(), 0);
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

#[test]
fn subnet_of_another_interface_has_snat_only_with_a_router_or_by_name() {
    for (allowed, default_route, has_snat) in [
        ("", "eth0", false),
        ("0.0.0.0/0", "eth0", false),
        ("198.51.100.1", "eth0", true),
        ("", "eth1", true),
    ] {
        let allowed_networks = parse_networks(allowed).unwrap();
        let mut facts = facts(EgressRequest { allowed_networks, ..Default::default() });
        add_subnet(&mut facts, "eth1", "198.51.100.11");
        set_default_route(&mut facts, default_route);
        let translated = translated(&facts, EgressConfig::default());
        assert_eq!(translated.contains(&"198.51.100.1"), has_snat, "{allowed} {default_route}");
    }
}

#[test]
fn node_that_had_the_spare_block_keeps_the_other_one_free_when_it_is_alone() {
    let mut facts = facts(EgressRequest::default());
    let high = SpareBlock::High.block();
    address(&mut facts).own_ports = Some(Ports::Range(high.ports()));
    facts.answers.confirmed.insert(vip(), high);
    let mut translator = Translator::new(Time::START, node(), EgressConfig::default(), false);
    translator.update(Time::START, &facts);
    make_alone(&mut facts);
    let alone = translator.update(Time::START, &facts).rules.unwrap();
    assert_eq!(alone.translations[0].spare, SpareBlock::Low);
    // A new process knows it only from the count.
    assert_eq!(rules(&facts).translations[0].spare, SpareBlock::High);
    facts.usage.entry(vip()).or_default().tcp_blocks.insert(high);
    assert_eq!(rules(&facts), alone);
}

#[test]
fn pod_is_listed_only_for_an_address_in_its_status() {
    let pods = facts(EgressRequest::default()).pods.unwrap();
    let covered: Vec<_> = pods.values().cloned().collect();
    assert_eq!(listed_uids(&covered, None), ["u"]);
    assert_eq!(listed_uids(&covered, Some(ip("10.244.1.2"))), ["u"]);
    assert!(listed_uids(&covered, Some(ip("10.244.1.50"))).is_empty());
}

#[test]
fn node_without_ports_names_one_cause() {
    let mut facts = facts(EgressRequest::default());
    facts.answers.confirmed.clear();
    assert_eq!(lasting_problems(&facts), [Problem::NoAnswers(vip(), node(), "mail".to_owned())]);
    address(&mut facts).has_owner = false;
    assert_eq!(lasting_problems(&facts), [Problem::NoOwner(vip(), node())]);
    address(&mut facts).has_owner = true;
    Arc::make_mut(&mut address(&mut facts).answers).holders.clear();
    assert_eq!(lasting_problems(&facts), [Problem::PortsNotRecorded(vip(), node())]);
    let answers = Arc::make_mut(&mut address(&mut facts).answers);
    answers.holders.insert(NodeName("n2".to_owned()), Block::all().collect());
    assert_eq!(lasting_problems(&facts), [Problem::NoFreePorts(vip(), node(), "n2".to_owned())]);
    let down = Interface { name: interface("eth0"), index: 2, mac: None, carrier: false };
    Arc::make_mut(&mut facts.host).apply(NetworkEvent::InterfaceUpdated(down));
    assert_eq!(lasting_problems(&facts), [Problem::LinkDown(vip(), node(), interface("eth0"))]);
}

#[test]
fn strict_rp_filter_is_reported_if_the_default_route_is_elsewhere() {
    let mut facts = facts(EgressRequest::default());
    facts.strict_rp_filter.insert(interface("eth0"));
    set_default_route(&mut facts, "eth0");
    assert!(lasting_problems(&facts).is_empty());
    set_default_route(&mut facts, "eth1");
    assert_eq!(
        lasting_problems(&facts),
        [Problem::ReversePathFilter(vip(), node(), interface("eth0"))]
    );
}

#[test]
fn pod_in_the_network_of_another_node_is_reported() {
    let mut facts = facts(EgressRequest::default());
    facts.networks.own_pods = parse_networks("10.244.2.0/24").unwrap();
    assert_eq!(lasting_problems(&facts), [Problem::PodOutsideNodeCidr(ip("10.244.1.2"), node())]);
}

#[test]
fn init_container_that_waits_although_its_pod_is_covered_is_reported() {
    let mut facts = facts(EgressRequest::default());
    for pod in Arc::make_mut(facts.pods.as_mut().unwrap()).values_mut() {
        pod.is_waiting = true;
    }
    assert_eq!(lasting_problems(&facts), [Problem::PageUnreachable("mail".to_owned(), node())]);
}
