//! Legacy kube-vip nodes, which know Leases only.

use super::*;
use crate::model::recorded_owners::GroupHolder;
use std::collections::BTreeMap;

fn legacy_node(name: &str) -> Option<GroupHolder> {
    Some(GroupHolder::LegacyKubeVip(name.to_owned()))
}

fn expires_at(simulation: &LeaseSimulation, name: &str) -> Time {
    simulation.sync.recorded_owners().unwrap()[&id(name)].expires_at
}

/// Returns a store in which a legacy node holds the Lease for Services.
fn store_with_legacy_holder() -> SimulatedLeases {
    let mut store = SimulatedLeases::default();
    store.write_as_other(default_lease(), lease_held_by("go", 5));
    store
}

#[test]
fn legacy_lease_is_not_written_before_expiry() {
    let mut simulation = LeaseSimulation::new("n1", store_with_legacy_holder())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 9)]));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), legacy_node("go"));
    simulation.run(at(3_000));
    simulation.store.write_as_other(default_lease(), lease_held_by("go", 5));
    simulation.run(at(8_000));
    assert_eq!(simulation.store.writes, []);
    simulation.run(at(9_300));
    assert_eq!(simulation.store.leases[&default_lease()].record.holder.as_deref(), Some("n1"));
}

#[test]
fn legacy_lease_expires_only_after_later_read() {
    let mut simulation = LeaseSimulation::new("n1", store_with_legacy_holder())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    simulation.run(at(4_500));
    simulation.is_unreachable = true;
    simulation.run(at(9_000));
    assert!(expires_at(&simulation, DEFAULT_GROUP) > at(1_000_000), "it may have been renewed");
    simulation.is_unreachable = false;
    simulation.run(at(10_500));
    assert_eq!(expires_at(&simulation, DEFAULT_GROUP), at(5_000));
}

#[test]
fn lease_is_read_when_it_expires() {
    let mut simulation = LeaseSimulation::new("n1", store_with_legacy_holder())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    simulation.run(at(4_999));
    assert!(expires_at(&simulation, DEFAULT_GROUP) > at(1_000_000));
    simulation.run(at(5_000));
    assert_eq!(expires_at(&simulation, DEFAULT_GROUP), at(5_000));
}

#[test]
fn legacy_takeover_is_detected_despite_own_annotations() {
    let mut store = store_with_holder("n1", 3);
    let taken =
        crate::leases::LeaseSnapshot { epoch: Some("3".to_owned()), ..lease_held_by("go", 5) };
    store.write_as_other(default_lease(), taken);
    let mut simulation = LeaseSimulation::new("n2", store)
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 4)]));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), legacy_node("go"));
    simulation.run(at(4_000));
    assert_eq!(simulation.store.leases[&default_lease()].record.holder.as_deref(), Some("go"));
}

#[test]
fn legacy_lease_of_this_node_is_taken_over() {
    let mut store = SimulatedLeases::default();
    store.write_as_other(default_lease(), lease_held_by("n1", 5));
    let simulation = LeaseSimulation::new("n1", store)
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 1)]));
    assert_eq!(simulation.store.leases[&default_lease()].epoch.as_deref(), Some("1"));
}

#[test]
fn legacy_holder_of_services_lease_owns_all_services() {
    let known = [DEFAULT_GROUP, VIP, "lease:kube-system/plndr-svcs-lock@eth1", "lease:shop/tills"];
    let mut simulation = LeaseSimulation::new("n1", store_with_legacy_holder())
        .with_groups(node_groups(&known, &[]));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    for name in known {
        assert_eq!(holder(&simulation, name), legacy_node("go"), "{name}");
    }
    simulation.run(at(5_500));
    assert!(known.iter().skip(1).all(|name| holder(&simulation, name).is_none()));
}

/// Returns the groups of a node that knows the Service `shop/web`.
fn groups_with_web() -> NodeGroups {
    let services = BTreeSet::from([ServiceKey::new("shop", "web")]);
    let known = BTreeMap::from([(GroupName(VIP.to_owned()), services)]);
    NodeGroups { candidates: known, ..node_groups(&[], &[]) }
}

fn legacy_election(version: u32) -> Input {
    let mut seen = lease_held_by("go", 5);
    seen.record.version = types::kubernetes::ResourceVersion(version.to_string());
    Input::WatchEvent(LeaseWatchEvent::Updated(ObjectKey::new("shop", "kubevip-web"), seen))
}

#[test]
fn per_service_lease_is_respected_and_not_written() {
    let mut simulation =
        LeaseSimulation::new("n1", SimulatedLeases::default()).with_groups(groups_with_web());
    simulation.handle_input(legacy_election(1));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    assert_eq!(holder(&simulation, VIP), legacy_node("go"));
    simulation.run(at(3_000));
    simulation.handle_input(legacy_election(2));
    simulation.run(at(8_500));
    assert_eq!(holder(&simulation, VIP), legacy_node("go"), "the watch has not been heard since");
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Deleted(ObjectKey::new(
        "kube-system",
        "something",
    ))));
    simulation.run(at(8_600));
    assert_eq!(holder(&simulation, VIP), None);
    assert_eq!(simulation.store.writes, []);
}

#[test]
fn released_or_deleted_service_lease_has_no_effect() {
    for gone in [
        LeaseWatchEvent::Deleted(ObjectKey::new("shop", "kubevip-web")),
        LeaseWatchEvent::Updated(ObjectKey::new("shop", "kubevip-web"), lease_held_by("", 1)),
    ] {
        let mut simulation =
            LeaseSimulation::new("n1", SimulatedLeases::default()).with_groups(groups_with_web());
        simulation.handle_input(legacy_election(1));
        simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
        assert_eq!(holder(&simulation, VIP), legacy_node("go"));
        simulation.handle_input(Input::WatchEvent(gone));
        assert_eq!(holder(&simulation, VIP), None);
    }
}

#[test]
fn forbidden_leases_are_not_waited_for() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default());
    simulation.forbidden = Some(node_lease("n1"));
    simulation.set_groups(groups_with_web());
    assert_eq!(simulation.sync.recorded_owners(), None);
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Forbidden));
    assert!(simulation.sync.recorded_owners().is_some());
}
