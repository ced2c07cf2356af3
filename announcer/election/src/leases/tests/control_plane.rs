//! Addresses in the Lease of the control plane.

use super::*;
use crate::leases::tests::store::{RemovedAnnotations, election_config};
use crate::model::config::ElectionConfig;
use crate::model::recorded_owners::GroupHolder;
use std::collections::BTreeMap;

fn lease() -> ObjectKey {
    ObjectKey::new("kube-system", "plndr-cp-lock")
}

/// Returns the groups of a node that owns `owned`, and knows the control plane's group with these addresses.
fn groups_with_control_plane(addresses: &[&str], owned: &[(&str, u64)]) -> NodeGroups {
    let vips = addresses.iter().map(|text| text.parse().unwrap()).collect();
    let known: Vec<&str> =
        owned.iter().map(|(name, _)| *name).chain([CONTROL_PLANE_GROUP]).collect();
    let control_plane = BTreeMap::from([(GroupName(CONTROL_PLANE_GROUP.to_owned()), vips)]);
    NodeGroups { control_plane, ..node_groups(&known, owned) }
}

fn address(simulation: &LeaseSimulation) -> Option<&str> {
    simulation.store.leases.get(&lease())?.address.as_deref()
}

#[test]
fn addresses_are_written_with_epoch_and_on_change() {
    let one = groups_with_control_plane(&["192.0.2.40"], &[(CONTROL_PLANE_GROUP, 3)]);
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default()).with_groups(one);
    assert_eq!(address(&simulation), Some("192.0.2.40"));
    assert_eq!(simulation.store.leases[&lease()].epoch.as_deref(), Some("3"));
    simulation.run(at(500));
    simulation.set_groups(groups_with_control_plane(
        &["2001:db8::40", "192.0.2.41", "192.0.2.40"],
        &[(CONTROL_PLANE_GROUP, 3)],
    ));
    assert_eq!(address(&simulation), Some("192.0.2.40,192.0.2.41,2001:db8::40"));
    assert_eq!(simulation.writes(at(1)).len(), 1);
    assert_eq!(simulation.store.leases[&lease()].epoch.as_deref(), Some("3"));
    simulation.set_groups(groups_with_control_plane(&["192.0.2.41"], &[(CONTROL_PLANE_GROUP, 3)]));
    assert_eq!(simulation.writes(at(1)).len(), 1, "a tenth of a second between two writes");
    simulation.run(at(600));
    assert_eq!(address(&simulation), Some("192.0.2.41"));
    simulation.run(at(5_600));
    assert_eq!(simulation.writes(at(601)).len(), 5, "and from then on it is only renewed");
}

#[test]
fn only_the_holder_corrects_the_addresses() {
    let store = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(groups_with_control_plane(&["192.0.2.40"], &[(CONTROL_PLANE_GROUP, 3)]))
        .store;
    let mut simulation = LeaseSimulation::new("n2", store)
        .with_groups(groups_with_control_plane(&["192.0.2.41"], &[]));
    simulation.set_groups(groups_with_control_plane(&["192.0.2.41"], &[(CONTROL_PLANE_GROUP, 3)]));
    simulation.run(at(4_000));
    assert_eq!(address(&simulation), Some("192.0.2.40"), "the epoch is no higher");
    simulation.set_groups(groups_with_control_plane(&["192.0.2.41"], &[(CONTROL_PLANE_GROUP, 4)]));
    assert_eq!(address(&simulation), Some("192.0.2.41"));
}

#[test]
fn addresses_stay_on_a_released_lease() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(groups_with_control_plane(&["192.0.2.40"], &[(CONTROL_PLANE_GROUP, 3)]));
    simulation.handle_input(Input::ShutdownRequested);
    let left = &simulation.store.leases[&lease()];
    assert_eq!((left.record.holder.as_deref(), left.epoch.as_deref()), (None, Some("3")));
    assert_eq!(address(&simulation), Some("192.0.2.40"));
}

#[test]
fn other_leases_of_the_same_node_have_no_address() {
    let owned = [(CONTROL_PLANE_GROUP, 3), (DEFAULT_GROUP, 2), (VIP, 1)];
    let simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(groups_with_control_plane(&["192.0.2.40"], &owned));
    assert_eq!(simulation.store.leases.len(), 3);
    let with: Vec<_> =
        simulation.store.leases.iter().filter(|(_, seen)| seen.address.is_some()).collect();
    assert_eq!(with.len(), 1, "{with:?}");
    assert_eq!(
        simulation.store.leases[&node_lease("n1")].owned.as_deref(),
        Some("vip:198.51.100.8=1")
    );
}

#[test]
fn legacy_services_holder_does_not_own_control_plane() {
    let mut store = SimulatedLeases::default();
    store.write_as_other(default_lease(), lease_held_by("go", 5));
    let mut simulation = LeaseSimulation::new("n1", store)
        .with_groups(groups_with_control_plane(&["192.0.2.40"], &[(CONTROL_PLANE_GROUP, 3)]));
    simulation.run(at(200));
    simulation.set_groups(groups_with_control_plane(
        &["192.0.2.40"],
        &[(CONTROL_PLANE_GROUP, 3), (VIP, 1)],
    ));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    assert_eq!(holder(&simulation, CONTROL_PLANE_GROUP), hello_node("n1", 3));
    assert_eq!(holder(&simulation, VIP), Some(GroupHolder::LegacyKubeVip("go".to_owned())));
}

#[test]
fn stripped_annotations_are_rewritten_once_per_period() {
    let one = groups_with_control_plane(&["192.0.2.40"], &[(CONTROL_PLANE_GROUP, 3)]);
    for (epoch, address) in [(false, true), (true, true)] {
        let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default());
        simulation.store.removed_annotations = RemovedAnnotations { epoch, address };
        simulation.set_groups(one.clone());
        simulation.run(at(10_500));
        let times: Vec<_> = simulation.store.writes.iter().map(|write| write.at).collect();
        let each_second: Vec<_> = (0..=10).map(|second| at(second * 1000)).collect();
        assert_eq!(times, each_second);
        simulation
            .set_groups(groups_with_control_plane(&["192.0.2.41"], &[(CONTROL_PLANE_GROUP, 4)]));
        assert_eq!(simulation.writes(at(10_500)).len(), 1, "what is new is tried at once");
        simulation.store.removed_annotations = RemovedAnnotations::default();
        simulation.run(at(11_600));
        let lease = &simulation.store.leases[&lease()];
        assert_eq!(lease.epoch.as_deref(), Some("4"));
        assert_eq!(lease.address.as_deref(), Some("192.0.2.41"));
    }
}

#[test]
fn legacy_holder_of_a_lease_for_both_owns_all_services() {
    let mut store = SimulatedLeases::default();
    store.write_as_other(lease(), lease_held_by("go", 5));
    let mut simulation = LeaseSimulation::new("n1", store);
    let config = ElectionConfig { shared_legacy_lease: Some(lease()), ..election_config("n1") };
    simulation.sync = LeaseSync::new(config);
    let mut simulation =
        simulation.with_groups(groups_with_control_plane(&["192.0.2.40"], &[(VIP, 1)]));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    simulation.run(at(200));
    assert_eq!(holder(&simulation, VIP), Some(GroupHolder::LegacyKubeVip("go".to_owned())));
}
