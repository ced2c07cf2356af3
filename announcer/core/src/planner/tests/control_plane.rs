//! The control-plane address with Services, before their lists are complete, and without them.

use super::*;
use crate::model::config::{ControlPlaneAddress, ControlPlaneConfig};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface};
use crate::model::peer_vip::{PeerVip, PeerVipHealth};
use crate::model::state::health::{HealthEvent, ServerHealth};
use types::address::MacAddress;
use types::kubernetes::{NodeHealth, ObjectKey, Role};

fn vip(text: &str) -> Vip {
    text.parse().unwrap()
}

pub(in crate::planner) fn control_plane_config() -> Config {
    let names = vec![ControlPlaneAddress::Dns("api.example.com".to_owned())];
    let control_plane = ControlPlaneConfig {
        interface: None,
        addresses: names,
        port: 6443,
        lease: ObjectKey::new("kube-system", "plndr-cp-lock"),
        lease_annotations: BTreeMap::new(),
        leader_election: true,
        peer_vips: Vec::new(),
    };
    Config { control_plane: Some(control_plane), ..config() }
}

fn interface_events() -> Vec<Event> {
    let interface = Interface {
        name: InterfaceName("eth0".to_owned()),
        index: 2,
        mac: Some(MacAddress::new([2, 0, 0, 0, 0, 1])),
        carrier: true,
    };
    let route = Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(interface.name.clone())));
    vec![
        Event::Network(NetworkEvent::InterfaceUpdated(interface)),
        route,
        Event::Network(NetworkEvent::InterfacesSynced),
    ]
}

fn addresses_resolved(text: &str) -> Event {
    Event::ControlPlaneAddressesResolved(BTreeSet::from([vip(text)]))
}

/// Returns the VIPs of `role`.
fn addresses(plan: &Plan, role: Role) -> BTreeSet<Vip> {
    groups(plan)
        .filter(|group| group.role == role)
        .flat_map(|group| group.vips.iter().copied())
        .collect()
}

#[test]
fn address_does_not_wait_for_cluster() {
    let mut state = state_after(interface_events());
    state.apply(addresses_resolved("192.0.2.40"));
    let plan = plan(&state, &control_plane_config());
    assert_eq!(addresses(&plan, Role::ControlPlane), BTreeSet::from([vip("192.0.2.40")]));
    assert!(plan.incomplete, "Services may follow");
    let group = groups(&plan).next().unwrap();
    assert_eq!(group.name.0, "control-plane:kube-system/plndr-cp-lock#api.example.com");
    assert_eq!(plan.election.health.control_plane, NodeHealth::DOWN);
}

#[test]
fn unhealthy_peer_stays_eligible_in_a_cloud_only() {
    for routed_by_cloud in [true, false] {
        let mut config = Config { arp: false, routed_by_cloud, ..control_plane_config() };
        config.control_plane.as_mut().unwrap().peer_vips = vec![PeerVip::default()];
        let mut state = state_after(interface_events());
        state.apply(addresses_resolved("192.0.2.40"));
        let health = PeerVipHealth {
            is_healthy: false,
            is_failing: false,
            handover_delay: Duration::from_secs(2),
        };
        state.apply(Event::PeerVipsChecked(BTreeMap::from([(String::new(), health)])));
        let plan = plan(&state, &config);
        let group = groups(&plan).find(|group| group.role == Role::ControlPlane).unwrap();
        assert_eq!(matches!(group.nodes, EligibleNodes::All), routed_by_cloud);
        assert_eq!(plan.election.peer_vips[0].1.needs_member, routed_by_cloud);
    }
}

#[test]
fn control_plane_alone_requires_only_interfaces() {
    let config = Config { services: false, ..control_plane_config() };
    let mut state = PlannerState::new(&Config { services: false, ..super::config() });
    interface_events()
        .into_iter()
        .chain([addresses_resolved("192.0.2.40")])
        .for_each(|event| drop(state.apply(event)));
    let plan = plan(&state, &config);
    assert!(!plan.incomplete);
    assert_eq!(groups(&plan).count(), 1);
}

#[test]
fn all_resolved_addresses_are_one_group() {
    let config = control_plane_config();
    let mut state = state_after(interface_events());
    let before = plan(&state, &config);
    assert_eq!((before.report.node_errors, before.election.vip_groups.len()), (BTreeSet::new(), 0));
    state.apply(Event::ControlPlaneAddressesResolved(BTreeSet::new()));
    let unresolved = plan(&state, &config);
    let error = NodeError::NoControlPlaneAddress("api.example.com".to_owned());
    assert_eq!(unresolved.report.node_errors, BTreeSet::from([error]));
    assert!(unresolved.election.vip_groups.is_empty());
    let found = BTreeSet::from([vip("192.0.2.40"), vip("2001:db8::40")]);
    state.apply(Event::ControlPlaneAddressesResolved(found.clone()));
    let after = plan(&state, &config);
    assert_eq!(
        (addresses(&after, Role::ControlPlane), after.report.node_errors),
        (found, BTreeSet::new())
    );
}

#[test]
fn host_address_is_rejected_and_not_announced() {
    let mut state = state_after(interface_events());
    let found = BTreeSet::from([vip("192.0.2.11"), vip("192.0.2.40")]);
    state.apply(Event::ControlPlaneAddressesResolved(found));
    for (ip, length) in [("192.0.2.11", 24), ("192.0.2.40", 32)] {
        let interface = InterfaceName("eth0".to_owned());
        let address = HostAddress {
            interface,
            ip: vip(ip).ip(),
            prefix_len: length,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        };
        state.apply(Event::Network(NetworkEvent::AddressUpdated(address)));
    }
    let plan = plan(&state, &control_plane_config());
    assert_eq!(addresses(&plan, Role::ControlPlane), BTreeSet::from([vip("192.0.2.40")]));
    assert_eq!(
        plan.report.node_errors,
        BTreeSet::from([NodeError::ControlPlaneAddressIsLocal(vip("192.0.2.11"))])
    );
}

#[test]
fn group_name_ignores_address_order() {
    let names = ["192.0.2.40", "192.0.2.41"].map(|ip| ControlPlaneAddress::Vip(vip(ip)));
    let group_name_for = |names: &[ControlPlaneAddress]| {
        let mut config = control_plane_config();
        config.control_plane.as_mut().unwrap().addresses = names.to_vec();
        plan(&state_after(interface_events()), &config).election.candidate_for[&Role::ControlPlane]
            .clone()
    };
    assert_eq!(group_name_for(&names), group_name_for(&[names[1].clone(), names[0].clone()]));
    assert_ne!(group_name_for(&names), group_name_for(&names[1..]));
}

#[test]
fn node_health_follows_the_local_api_server() {
    let mut state = state_after(interface_events());
    for api_server_health in
        [ServerHealth::Healthy, ServerHealth::Slow, ServerHealth::Unresponsive, ServerHealth::Down]
    {
        let node_health = api_server_health.node_health();
        state.apply(Event::Health(HealthEvent::ServerHealthChanged(api_server_health)));
        let health = plan(&state, &control_plane_config()).election.health;
        assert_eq!((health.control_plane, health.services), (node_health, NodeHealth::HEALTHY));
    }
    assert_eq!(
        plan(&state_after(start()), &config()).election.health.control_plane,
        NodeHealth::HEALTHY
    );
}

proptest! {
    #![proptest_config(property_cases::slow(256))]

    #[test]
    fn no_service_uses_the_control_plane_address(events in events()) {
        let state = state_after(events.into_iter().chain([addresses_resolved("192.0.2.10")]).collect());
        let plan = plan(&state, &control_plane_config());
        let (services, control_plane) =
            (addresses(&plan, Role::Services), addresses(&plan, Role::ControlPlane));
        prop_assert!(services.is_disjoint(&control_plane));
        prop_assert!(!plan.writes.status_updates.values().filter_map(|update| update.ingress.as_ref()).flatten().any(
            |entry| entry.ip == vip("192.0.2.10").ip()
        ));
    }

    #[test]
    fn groups_of_services_do_not_depend_on_the_control_plane(events in events()) {
        let state = state_after(events);
        let mut both = plan(&state, &control_plane_config());
        for groups in both.election.vip_groups.values_mut() {
            Arc::make_mut(groups).retain(|_, group| group.role == Role::Services);
        }
        both.election.vip_groups.retain(|_, groups| !groups.is_empty());
        prop_assert_eq!(both.election.vip_groups, plan(&state, &config()).election.vip_groups);
    }
}
