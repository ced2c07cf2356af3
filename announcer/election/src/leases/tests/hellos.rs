//! Reads and renewals of Leases while hellos name the owners.

use super::*;
use crate::model::heard_members::HeardMembers;
use std::sync::Arc;

/// What a node hears among others, one of which owns these groups.
fn heard(owned: &[&str]) -> HeardMembers {
    HeardMembers {
        owned_groups: owned.iter().map(|name| id(name)).collect(),
        has_witnesses: true,
        ..HeardMembers::default()
    }
}

fn hear(simulation: &mut LeaseSimulation, heard: HeardMembers) {
    simulation.handle_input(Input::HeardMembers(Arc::new(heard)));
}

fn expiry(simulation: &LeaseSimulation, name: &str) -> Time {
    simulation.sync.recorded_owners().unwrap()[&id(name)].expires_at
}

#[test]
fn heard_owners_limit_reads_to_one_in_15_seconds() {
    let names: Vec<String> = (0..5).map(|n| format!("lease:shop/group-{n}")).collect();
    let mut store = store_with_holder("n1", 3);
    for name in &names {
        let owner = LeaseSimulation::new("n1", store);
        store = owner.with_groups(node_groups(&[name.as_str()], &[(name.as_str(), 1)])).store;
    }
    let names: Vec<&str> = names.iter().map(String::as_str).chain([DEFAULT_GROUP]).collect();
    let mut simulation = LeaseSimulation::new("n2", store).with_groups(node_groups(&names, &[]));
    hear(&mut simulation, heard(&names));
    let (reads, writes) = (simulation.store.reads, simulation.store.writes.len());
    simulation.run(at(150_000));
    assert!((8..=10).contains(&(simulation.store.reads - reads)), "{}", simulation.store.reads);
    assert_eq!(simulation.store.writes.len(), writes);
}

#[test]
fn silent_owner_lease_expires_unless_renewed() {
    let mut simulation = LeaseSimulation::new("n2", store_with_holder("n1", 3))
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    hear(&mut simulation, heard(&[DEFAULT_GROUP]));
    simulation.run(at(60_000));
    assert!(
        expiry(&simulation, DEFAULT_GROUP) > at(1_000_000),
        "its hellos prove that it is alive"
    );
    hear(&mut simulation, HeardMembers::default());
    assert_eq!(expiry(&simulation, DEFAULT_GROUP), at(65_000));
    let reads = simulation.store.reads;
    let renewed = simulation.store.leases[&default_lease()].clone();
    simulation.store.write_as_other(default_lease(), renewed);
    simulation.run(at(63_000));
    assert!(simulation.store.reads - reads >= 2, "it is read each retry period");
    assert!(expiry(&simulation, DEFAULT_GROUP) > at(66_000), "it is alive, but not heard");
}

#[test]
fn legacy_lease_is_read_each_period_despite_hellos() {
    let mut store = SimulatedLeases::default();
    store.write_as_other(default_lease(), lease_held_by("go", 5));
    let mut simulation =
        LeaseSimulation::new("n2", store).with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    hear(&mut simulation, heard(&[DEFAULT_GROUP]));
    let reads = simulation.store.reads;
    simulation.run(at(12_000));
    assert!(simulation.store.reads - reads >= 10);
}

#[test]
fn denied_lease_is_tried_again_each_minute() {
    let group = "control-plane:elsewhere/tills";
    let mut simulation = LeaseSimulation::new("n1", store_with_holder("n2", 3));
    simulation.forbidden = Some(ObjectKey::new("elsewhere", "tills"));
    simulation.set_groups(node_groups(&[group, DEFAULT_GROUP], &[(group, 1)]));
    // A starting API server denies everything for some seconds.
    simulation.run(at(12_000));
    assert!(simulation.denials >= 10, "{}", simulation.denials);
    simulation.run(at(30_000));
    let denials = simulation.denials;
    simulation.run(at(630_000));
    assert!((8..=10).contains(&(simulation.denials - denials)), "{}", simulation.denials);
    simulation.forbidden = None;
    simulation.run(at(710_000));
    let expiries = &simulation.store.leases[&ObjectKey::new("elsewhere", "tills")];
    assert_eq!(expiries.record.holder.as_deref(), Some("n1"));
}

/// Returns a node among others that owns an address, after the search for legacy nodes.
fn owner_at_rest() -> LeaseSimulation {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default());
    hear(&mut simulation, heard(&[]));
    simulation.set_groups(node_groups(&[VIP], &[(VIP, 1)]));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    simulation.run(at(20_000));
    simulation
}

#[test]
fn heard_node_lease_is_renewed_slowly_and_never_expires() {
    let mut simulation = owner_at_rest();
    simulation.run(at(200_000));
    let writes = simulation.writes(at(20_000));
    assert!((18..=19).contains(&writes.len()), "{writes:?}");
    let duration = simulation.store.leases[&node_lease("n1")].record.duration;
    let longest = writes.windows(2).map(|pair| pair[1].at.since(pair[0].at)).max().unwrap();
    // Nodes that do not hear this one, and people, see a Lease that is valid, even if some renewals fail.
    assert!(duration >= longest + Duration::from_secs(4), "{duration:?}");
}

#[test]
fn node_lease_shows_gain_at_once_and_loss_within_period() {
    const OTHER: &str = "vip:198.51.100.9";
    let mut simulation = owner_at_rest();
    let start = simulation.writes(at(0)).last().unwrap().at + Duration::from_secs(3);
    simulation.run(start);
    simulation.set_groups(node_groups(&[VIP, OTHER], &[(VIP, 1), (OTHER, 1)]));
    assert_eq!(simulation.writes(start).len(), 1);
    simulation.run(start + Duration::from_millis(500));
    simulation.set_groups(node_groups(&[VIP, OTHER], &[(OTHER, 1)]));
    simulation.run(start + Duration::from_secs(5));
    let times: Vec<_> = simulation.writes(start).iter().map(|write| write.at).collect();
    assert_eq!(times, [start, start + Duration::from_secs(1)]);
    let listed = simulation.store.leases[&node_lease("n1")].owned.clone();
    assert_eq!(listed.as_deref(), Some("vip:198.51.100.9=1"));
}

#[test]
fn node_lease_without_witnesses_is_renewed_each_period() {
    let mut simulation = owner_at_rest();
    let start = simulation.writes(at(0)).last().unwrap().at + Duration::from_secs(3);
    simulation.run(start);
    hear(&mut simulation, HeardMembers::default());
    assert_eq!(simulation.writes(start).len(), 1);
    simulation.run(start + Duration::from_millis(4_500));
    assert_eq!(simulation.writes(start).len(), 5);
    let duration = simulation.store.leases[&node_lease("n1")].record.duration;
    assert_eq!(duration, Duration::from_secs(5));
}

#[test]
fn watch_continues_only_where_hellos_do_not_suffice() {
    let mut simulation = owner_at_rest();
    assert_eq!(simulation.sync.watch_scope(), WatchScope::Nothing);
    hear(&mut simulation, HeardMembers::default());
    assert_eq!(simulation.sync.watch_scope(), WatchScope::OwnNamespace);
    hear(&mut simulation, heard(&[]));
    assert_eq!(simulation.sync.watch_scope(), WatchScope::Nothing);
    let routed = NodeGroups { routed: true, ..node_groups(&[VIP], &[(VIP, 1)]) };
    simulation.set_groups(routed);
    assert_eq!(simulation.sync.watch_scope(), WatchScope::OwnNamespace);
}

#[test]
fn address_conflict_starts_a_search_for_legacy_nodes() {
    let mut simulation = owner_at_rest();
    hear(&mut simulation, HeardMembers { address_conflicts: 1, ..heard(&[]) });
    assert_eq!(simulation.sync.watch_scope(), WatchScope::AllNamespaces);
    simulation.run(at(31_000));
    assert_eq!(simulation.sync.watch_scope(), WatchScope::Nothing);
}

#[test]
fn record_of_another_node_never_expires_unnoticed() {
    const OTHER: &str = "vip:198.51.100.9";
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default());
    hear(&mut simulation, heard(&[]));
    simulation.set_groups(node_groups(&[VIP, OTHER], &[(VIP, 1)]));
    let other = LeaseSimulation::new("n2", SimulatedLeases::default())
        .with_groups(node_groups(&[OTHER], &[(OTHER, 4)]));
    let seen = other.store.leases[&node_lease("n2")].clone();
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Updated(node_lease("n2"), seen)));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    simulation.run(at(600_000));
    assert!(expiry(&simulation, OTHER) > at(1_000_000), "nobody watches it");
    hear(&mut simulation, HeardMembers::default());
    assert_eq!(expiry(&simulation, OTHER), at(605_000), "it may have been renewed until now");
}
