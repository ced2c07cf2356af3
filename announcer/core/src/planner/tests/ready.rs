//! The condition `kube-vip.io/Ready`: who writes it, when, and that it costs a healthy Service no write.

use super::bgp::config_for_all_nodes;
use super::one_service::{Fixture, eth0, installed, owned};
use super::*;
use crate::bgp::route_delivery::{Delivery, SessionResult};
use crate::model::bgp_peer::PeerName;
use crate::model::config::OwnershipMode;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress};
use crate::model::state::ownership::OwnershipEvent;
use crate::planner::features::FeatureEvent;
use crate::port_mapping::record::{self, MappingKey, Outcome};
use types::address::Family;
use types::kubernetes::{Node, NodeHealth, VlanRequest};
use types::port_mapping::PortMappingOptions;
use types::ready::{Problem, Ready};
use types::reason::Reason;

const VIP: &str = "192.0.2.1";

fn no_endpoints() -> Event {
    Event::Cluster(ClusterEvent::EndpointSliceDeleted(ObjectKey::new("shop", "web-1")))
}

pub(super) fn session(failure: Option<&str>) -> Event {
    let failure = failure.map(str::to_owned);
    let delivery = Delivery {
        peer: PeerName::Interface("eth1".to_owned()),
        families: [Family::V4].into(),
        has_ipv6_next_hop: true,
        unsent: [].into(),
        graceful_restart: true,
    };
    let result =
        SessionResult { key_name: None, delivery: failure.is_none().then_some(delivery), failure };
    Event::Feature(FeatureEvent::BgpSessions(vec![result]))
}

#[test]
fn healthy_service_gets_it_with_its_address_and_a_failover_leaves_it_alone() {
    let mut fixture = Fixture::announced(service("web", VIP));
    fixture.run(60);
    assert_eq!((fixture.writes, fixture.condition()), (1, Some((true, ""))));

    fixture.edit(|web| web.options.vip_host = Some("n2".to_owned()));
    fixture.input([owned(3, &[VIP])]);
    let plan = fixture.planner.handle_timeout(fixture.now()).pop().unwrap();
    let update = &plan.writes.status_updates[&fixture.web.key];
    assert!(update.vip_host.is_some() && update.conditions.is_none(), "{update:?}");
}

#[test]
fn upgrade_costs_one_write() {
    let mut fixture = Fixture::announced(service("web", VIP));
    fixture.edit(|web| web.conditions = None);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
}

#[test]
fn annotation_that_a_manifest_has_removed_or_added_is_corrected_at_once() {
    for address in [VIP, "198.51.100.1"] {
        let mut fixture = Fixture::announced(service("web", address));
        fixture.run(1);
        fixture.edit(|web| web.conditions.get_or_insert_default().has_wrong_annotation = true);
        assert_eq!((fixture.run(1), fixture.run(60)), (1, 0), "{address}");
    }
}

#[test]
fn it_is_not_true_before_the_address_is_announced() {
    let mut fixture = Fixture::new(config(), service("web", VIP));
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[])]);
    assert_eq!(fixture.run(60), 0);

    let vip = VIP.parse().unwrap();
    fixture.input([Event::Ownership(OwnershipEvent::AddressConflictConfirmed(vip))]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((false, "AddressConflict"))));
    assert_eq!(fixture.web.ready().unwrap().occupied_address(), Some(vip));
}

#[test]
fn routed_address_of_another_host_is_a_conflict_until_that_host_has_gone() {
    let vip = VIP.parse().unwrap();
    let probed =
        |is_in_use| Event::Ownership(OwnershipEvent::AddressesProbed([(vip, is_in_use)].into()));
    for ownership_mode in [OwnershipMode::AllNodes, OwnershipMode::Single] {
        let config = Config { ownership_mode, ..config_for_all_nodes() };
        let mut fixture = Fixture::new(config, service("web", VIP));
        fixture.input([endpoint(&fixture.web.clone()), owned(1, &[]), session(None)]);
        assert_eq!(fixture.run(60), 0);

        fixture.input([probed(true)]);
        assert_eq!((fixture.run(1), fixture.condition()), (1, Some((false, "AddressConflict"))));
        assert_eq!(fixture.web.ready().unwrap().occupied_address(), Some(vip));
        assert_eq!((fixture.run(60), fixture.web.ingress.len()), (0, 0));
        let report = fixture.planner.service_report();
        assert!(!report.services[0].announced && report.routed.is_empty(), "{report:?}");

        fixture.input([probed(false)]);
        assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
        assert!(fixture.web.has_in_status(vip));
    }
}

#[test]
fn loss_and_return_of_the_pods_travel_with_the_name_of_the_node() {
    let mut fixture = Fixture::announced(service("web", VIP));
    fixture.input([no_endpoints()]);
    assert_eq!((fixture.run(1), fixture.condition()), (1, Some((false, "NoEndpoints"))));
    assert_eq!(fixture.run(60), 0);
    fixture.input([endpoint(&fixture.web.clone()), owned(2, &[VIP])]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
}

#[test]
fn missing_address_is_reported_after_ten_seconds_unless_the_provider_has_a_reason() {
    let waiting = Service { loadbalancer_ips: None, ..service("web", "") };
    let mut fixture = Fixture::new(config(), waiting);
    fixture.input([owned(1, &[])]);
    assert_eq!(fixture.run(10), 0);
    assert_eq!((fixture.run(1), fixture.condition()), (1, Some((false, "NoAddress"))));
    assert!(fixture.web.ready().unwrap().only_lacks_address());

    fixture.set_ready(Ready::from_provider(Reason::Exhausted, "full"));
    assert_eq!(fixture.run(3_600), 0);
    fixture.edit(|web| web.loadbalancer_ips = Some("192.0.2.300".to_owned()));
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((false, "AddressInvalid"))));
}

#[test]
fn problem_that_another_node_disputes_is_repeated_only_after_ten_minutes() {
    let mut fixture = Fixture::new(config(), service("web", "192.0.2.300"));
    fixture.input([owned(1, &[])]);
    assert_eq!(fixture.run(5), 1);
    fixture.set_ready(Ready::NotAnnounced(Box::new(Problem::new(Reason::NotAnnounced, "view"))));
    assert_eq!((fixture.run(590), fixture.run(20)), (0, 1));

    fixture.edit(|web| web.conditions = None);
    assert_eq!(fixture.run(2), 1, "to remove it is no dispute");
}

#[test]
fn warnings_about_an_announced_service_leave_it_true() {
    let outside = Fixture::announced(service("web", "198.51.100.1"));
    assert_eq!((outside.writes, outside.condition()), (1, Some((true, "OutsideSubnets"))));
    assert!(outside.message().contains("they are in 192.0.2.0/24"), "{}", outside.message());

    let mut fixture = Fixture::announced(service("web", VIP));
    fixture.edit(|web| web.options.misspelt_annotation = Some("did you mean".into()));
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "UnknownAnnotation"))));
    fixture.edit(|web| web.options.misspelt_annotation = None);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));

    let undone = ClusterEvent::UndoneServicesChanged([fixture.web.key.clone()].into());
    fixture.input([Event::Cluster(undone)]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "UpdateUndone"))));
}

#[test]
fn deprecated_prefix_is_a_warning_for_as_long_as_it_lasts() {
    let own_address = |is_temporary| {
        Event::Network(NetworkEvent::AddressUpdated(HostAddress {
            interface: eth0(),
            ip: "2001:db8::11".parse().unwrap(),
            prefix_len: 64,
            owner: AddressOwner::OtherProgram,
            is_temporary,
            is_permanent: false,
        }))
    };
    let mut fixture = Fixture::announced(service("web", "2001:db8::100"));
    fixture.input([own_address(false)]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));

    fixture.input([own_address(true)]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "PrefixDeprecated"))));
    assert!(fixture.message().starts_with("2001:db8::100 is in the prefix 2001:db8::/64"));
    assert_eq!(fixture.web.ingress.len(), 1);

    fixture.input([own_address(false)]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
}

#[test]
fn harmless_warning_does_not_hide_one_for_which_clients_fail() {
    let mut fixture = Fixture::new(Config { port_mapping: true, ..config() }, service("web", VIP));
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[VIP]), installed(VIP)]);
    fixture.run(1);
    fixture.edit(|web| web.options.misspelt_annotation = Some("did you mean".into()));
    let vlan = VlanRequest { annotation: "eth0.7".to_owned(), ..VlanRequest::default() };
    fixture.edit(|web| web.options.vlan = Some(Box::new(vlan)));
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "FeatureUnsupported"))));
    fixture.edit(|web| web.options.vlan = None);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "UnknownAnnotation"))));

    // Only the owner knows this one.
    let key = MappingKey::parse(&format!("{VIP}:80/TCP")).unwrap();
    let options = PortMappingOptions { requested: true, ..PortMappingOptions::default() };
    fixture.edit(|web| {
        web.ports = vec![key.port];
        web.options.port_mapping = Some(Box::new(options));
    });
    fixture.run(60);
    let failed = Outcome { problem: Some(record::Problem::NoPublicAddress), ..Outcome::default() };
    fixture.input([Event::Feature(FeatureEvent::PortMapping([(key, failed)].into()))]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "PortMappingFailed"))));
    assert_eq!(fixture.run(3_600), 0);
    fixture.input([Event::Feature(FeatureEvent::PortMapping([].into()))]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "UnknownAnnotation"))));
}

#[test]
fn outside_subnets_is_written_first_and_then_gives_way_to_a_warning_for_which_clients_fail() {
    let mut web = service("web", "198.51.100.1");
    let vlan = VlanRequest { annotation: "eth0.7".to_owned(), ..VlanRequest::default() };
    web.options.vlan = Some(Box::new(vlan));
    let mut fixture = Fixture::announced(web);
    assert_eq!((fixture.writes, fixture.condition()), (1, Some((true, "OutsideSubnets"))));
    assert_eq!((fixture.run(3_600), fixture.condition()), (1, Some((true, "FeatureUnsupported"))));
    fixture.edit(|web| web.options.vlan = None);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, "OutsideSubnets"))));
}

#[test]
fn it_is_removed_from_a_service_that_is_no_longer_served_but_not_from_another_class() {
    let after = |edit: fn(&mut Service)| {
        let mut fixture = Fixture::announced(service("web", VIP));
        fixture.edit(edit);
        fixture.run(60);
        fixture.web.ready().cloned()
    };
    assert_eq!(after(|web| web.ignored = true), None);
    assert_eq!(after(|web| web.kind = ServiceType::Other), None);
    assert_eq!(
        after(|web| web.load_balancer_class = Some("other".to_owned())),
        Some(Ready::Announced)
    );
}

#[test]
fn route_counts_only_with_a_session_here_or_on_a_node_that_is_heard() {
    let mut fixture = Fixture::new(config_for_all_nodes(), service("web", "203.0.113.1"));
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[]), session(Some("bad peer AS"))]);
    fixture.run(5);
    assert_eq!((fixture.web.ingress.len(), fixture.condition()), (1, None));
    fixture.run(10);
    assert_eq!(fixture.condition(), Some((false, "NotAnnounced")));
    assert!(fixture.message().ends_with("bad peer AS"), "{}", fixture.message());

    fixture.input([session(None)]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
    let confirmed = FeatureEvent::ConfirmedNodes([NodeName("n2".to_owned())].into());
    fixture.input([Event::Feature(confirmed), session(Some("refused"))]);
    assert_eq!(fixture.run(60), 0);
    fixture.input([Event::Feature(FeatureEvent::ConfirmedNodes(BTreeSet::new()))]);
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((false, "NotAnnounced"))));
}

#[test]
fn only_the_first_nodes_report_that_they_lack_the_interface() {
    let with_nodes_before = |count: usize| {
        let services_interface = Some(InterfaceName("ens192".to_owned()));
        let mut fixture =
            Fixture::new(Config { services_interface, ..config() }, service("web", VIP));
        let names = (0..count).map(|number| format!("a{number}")).chain(["n1".to_owned()]);
        let node = |name| Node {
            name: NodeName(name),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Default::default(),
            addresses: Default::default(),
        };
        fixture.input(names.map(|name| Event::Cluster(ClusterEvent::NodeUpdated(node(name)))));
        fixture.input([endpoint(&fixture.web.clone())]);
        fixture.run(3_600);
        fixture
    };
    let first = with_nodes_before(9);
    assert_eq!((first.writes, first.condition()), (1, Some((false, "NotAnnounced"))));
    assert!(first.message().contains("ens192 not found"), "{}", first.message());
    assert_eq!(with_nodes_before(10).writes, 0);
}
