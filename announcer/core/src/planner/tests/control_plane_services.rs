//! Services that ask for the control-plane address.

use super::control_plane::control_plane_config;
use super::one_service::{Fixture, installed, owned};
use super::*;
use crate::model::config::ControlPlaneSharing;
use crate::model::interface::Interface;
use crate::model::reserved_addresses::{ControlPlaneRecord, ReservedAddressEvent};
use types::egress::{EgressOptions, EgressRequest};
use types::kubernetes::{DsrRequest, Role};
use types::source_ranges::SourceRanges;

const VIP: &str = "192.0.2.10";

fn sharing(namespaces: &[&str]) -> ControlPlaneSharing {
    let namespaces = namespaces.iter().map(|name| (*name).to_owned()).collect();
    ControlPlaneSharing { namespaces, used_ports: [ServicePort::tcp(8443)].into() }
}

/// A DaemonSet beside a static pod.
fn services_only() -> Config {
    Config { control_plane_sharing: Some(sharing(&["shop"])), ..config() }
}

fn ingress() -> Service {
    Service { ports: vec![ServicePort::tcp(443)], ..service("ingress", VIP) }
}

fn lease_read(owner: &str, ports: &[u16]) -> [Event; 2] {
    let ports = ports.iter().copied().map(ServicePort::tcp).collect();
    let record = ControlPlaneRecord { owner: Some(NodeName(owner.to_owned())), ports };
    let events = [
        ReservedAddressEvent::ControlPlaneRecordRead(record),
        ReservedAddressEvent::ControlPlaneLeaseRead([VIP.parse().unwrap()].into()),
    ];
    events.map(|event| Event::Cluster(ClusterEvent::Reserved(event)))
}

/// This node owns the default group, and n2 the control-plane address.
fn settled(config: Config, web: Service) -> Fixture {
    let mut fixture = Fixture::new(config, web);
    fixture.input(lease_read("n2", &[7443]));
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[])]);
    fixture.run(30);
    fixture
}

fn assert_refused(fixture: &Fixture, expected: &str) {
    assert_eq!(fixture.web.ingress, [], "{expected}");
    assert_eq!(fixture.web.control_plane_vips(), []);
    assert!(fixture.message().contains(expected), "{}", fixture.message());
}

#[test]
fn service_gets_the_status_in_one_write_and_is_in_no_group() {
    let mut fixture = settled(services_only(), ingress());
    assert_eq!((fixture.writes, fixture.condition()), (1, Some((true, ""))));
    assert!(fixture.web.has_in_status(VIP.parse().unwrap()));
    assert_eq!(fixture.web.control_plane_vips(), [VIP.parse().unwrap()]);
    let plan = plan(&fixture.planner.state, &services_only());
    assert!(groups(&plan).all(|group| group.vips.is_empty()), "{:?}", plan.election.vip_groups);
    assert!(!plan.kernel.traffic_rules.needs_port_filter(), "{:?}", plan.kernel.traffic_rules);

    fixture.input(lease_read("n3", &[7443]));
    assert_eq!(fixture.run(60), 0, "a failover of the control plane costs no write");
}

#[test]
fn source_ranges_hold_for_the_ports_of_the_service_alone() {
    let mut web = ingress();
    web.options.source_ranges = SourceRanges::parse(&[], Some("10.0.0.0/8")).map(Box::new);
    let fixture = settled(services_only(), web);
    let rules = plan(&fixture.planner.state, &services_only()).kernel.traffic_rules;
    let restricted = &rules.restricted_ports[&VIP.parse().unwrap()];
    assert_eq!(*restricted[0].ports, [ServicePort::tcp(443)]);
    assert!(rules.open_ports.is_empty(), "{rules:?}");
}

#[test]
fn namespace_needs_the_setting() {
    let for_others = Config { control_plane_sharing: Some(sharing(&["lab"])), ..config() };
    for config in [config(), for_others] {
        assert_refused(&settled(config, ingress()), "add shop to svc_control_plane_namespaces");
    }
}

#[test]
fn edit_that_would_endanger_the_address_empties_the_status() {
    type Edit = fn(&mut Service);
    let egress: Edit = |web| {
        let request = Some(EgressRequest::default());
        web.options.egress = Some(Box::new(EgressOptions { request, ..EgressOptions::default() }));
    };
    let edits: [(Edit, &str); 10] = [
        (|web| web.ports.push(ServicePort::tcp(22)), "for SSH"),
        (|web| web.ports.push(ServicePort::tcp(2379)), "for etcd"),
        (|web| web.ports.push(ServicePort::tcp(6443)), "for the API server"),
        (|web| web.ports.push(ServicePort::tcp(10250)), "for the kubelet"),
        (|web| web.ports.push(ServicePort::tcp(7443)), "for the control plane or kube-vip"),
        (|web| web.ports.push(ServicePort::tcp(8443)), "for the control plane or kube-vip"),
        (
            |web| {
                web.ignored = true;
                web.ports.push(ServicePort::tcp(6443));
            },
            "for the API server",
        ),
        (|web| web.options.dsr.request = DsrRequest::On, "direct server return"),
        (|web| web.loadbalancer_ips = Some(format!("{VIP},2001:db8::1")), "use two Services"),
        (egress, "egress"),
    ];
    for (edit, expected) in edits {
        let mut fixture = settled(services_only(), ingress());
        fixture.edit(edit);
        fixture.run(1);
        assert_eq!(fixture.web.ingress, [], "{expected}");
        if !fixture.web.ignored {
            assert_refused(&fixture, expected);
        }
    }
}

#[test]
fn ipvs_and_a_static_pod_of_an_earlier_version_are_refused() {
    let name = InterfaceName("kube-ipvs0".to_owned());
    let ipvs = Interface { name, index: 9, mac: None, carrier: false };
    let mut fixture = settled(services_only(), ingress());
    fixture.input([Event::Network(NetworkEvent::InterfaceUpdated(ipvs))]);
    fixture.run(1);
    assert_refused(&fixture, "mode ipvs");

    let mut fixture = settled(services_only(), ingress());
    fixture.input(lease_read("n2", &[]));
    fixture.run(1);
    assert_refused(&fixture, "upgrade kube-vip on the control planes");
}

#[test]
fn policy_local_needs_a_pod_on_the_owner() {
    let web = Service { traffic_policy: TrafficPolicy::Local, ..ingress() };
    let Event::Cluster(ClusterEvent::EndpointSliceUpdated(mut slice)) = endpoint(&web) else {
        panic!("no slice")
    };
    slice.ready_nodes = ["n3".to_owned()].into();
    slice.serving_nodes.clone_from(&slice.ready_nodes);
    let mut fixture = settled(services_only(), web);
    fixture.input([Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice))]);
    fixture.run(30);
    assert!(fixture.message().contains("is on node n2"), "{}", fixture.message());
    assert!(fixture.web.has_in_status(VIP.parse().unwrap()));
    fixture.input(lease_read("n3", &[7443]));
    fixture.run(30);
    assert_eq!(fixture.condition(), Some((true, "")));
}

#[test]
fn node_that_cannot_read_the_lease_does_not_announce_it_for_the_service() {
    let mut fixture = Fixture::new(services_only(), settled(services_only(), ingress()).web);
    fixture.input([endpoint(&ingress()), owned(1, &[]), installed(VIP)]);
    assert_eq!(fixture.run(60), 0);
    let plan = plan(&fixture.planner.state, &services_only());
    assert!(groups(&plan).all(|group| group.vips.is_empty()));
}

proptest! {
    #![proptest_config(property_cases::slow(256))]

    #[test]
    fn nothing_that_happens_to_services_changes_the_group_of_the_control_plane(events in events()) {
        let config = Config { control_plane_sharing: Some(sharing(&[])), ..control_plane_config() };
        let resolved = Event::ControlPlaneAddressesResolved([VIP.parse().unwrap()].into());
        let is_of_service = |event: &Event| {
            matches!(
                event,
                Event::Cluster(ClusterEvent::ServiceUpdated(_) | ClusterEvent::EndpointSliceUpdated(_))
            )
        };
        let without_services = events.iter().filter(|event| !is_of_service(event)).cloned().collect();
        let [with, without] = [events, without_services].map(|mut events: Vec<Event>| {
            events.push(resolved.clone());
            let plan = plan(&state_after(events), &config);
            let with_vip = groups(&plan).filter(|group| group.vips.contains(&VIP.parse().unwrap()));
            with_vip.cloned().collect::<Vec<_>>()
        });
        prop_assert!(with.iter().all(|group| group.role == Role::ControlPlane));
        prop_assert_eq!(with, without);
    }
}
