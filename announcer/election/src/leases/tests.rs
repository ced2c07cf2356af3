mod control_plane;
mod hellos;
mod peers;
mod race;
mod store;

use super::*;
use crate::leases::tests::store::{
    DEFAULT_GROUP, LeaseSimulation, SimulatedLeases, at, default_lease, lease_held_by, node_groups,
    node_lease,
};
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::recorded_owners::GroupHolder;
use types::kubernetes::{NodeName, ServiceKey};

const CONTROL_PLANE_GROUP: &str = "control-plane:kube-system/plndr-cp-lock";
const VIP: &str = "vip:198.51.100.8";

fn id(name: &str) -> GroupId {
    GroupId::from(&GroupName(name.to_owned()))
}

fn holder(simulation: &LeaseSimulation, name: &str) -> Option<GroupHolder> {
    simulation.sync.recorded_owners()?.get(&id(name)).map(|record| record.holder.clone())
}

fn hello_node(node: &str, epoch: u64) -> Option<GroupHolder> {
    Some(GroupHolder::HelloNode { node: NodeName(node.to_owned()), epoch: Epoch(epoch) })
}

/// Returns a store in which `node` holds the group with this epoch.
fn store_with_holder(node: &'static str, epoch: u64) -> SimulatedLeases {
    LeaseSimulation::new(node, SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, epoch)]))
        .store
}

#[test]
fn ownership_is_written_at_once_and_renewed_each_period() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 3)]));
    assert_eq!(simulation.store.writes[0].annotations, LeaseAnnotations::Epoch(Epoch(3)));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), hello_node("n1", 3));
    simulation.run(at(10_500));
    assert_eq!(simulation.writes(at(1)).iter().map(|write| write.at).collect::<Vec<_>>(), {
        (1..=10).map(|second| at(second * 1000)).collect::<Vec<_>>()
    });
    assert_eq!(simulation.store.reads, 1, "who holds it has no need to read it");
}

#[test]
fn takeover_overwrites_unexpired_lease_at_once() {
    let mut simulation = LeaseSimulation::new("n2", store_with_holder("n1", 3))
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), hello_node("n1", 3));
    simulation.run(at(500));
    simulation.set_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 4)]));
    let written = &simulation.store.leases[&default_lease()];
    assert_eq!(written.record.holder.as_deref(), Some("n2"));
    assert_eq!((written.epoch.as_deref(), written.record.transitions), (Some("4"), 1));
    assert_eq!(simulation.store.writes.last().map(|write| write.at), Some(at(500)));
}

#[test]
fn foreign_lease_needs_higher_epoch_or_expiry() {
    let mut simulation = LeaseSimulation::new("n2", store_with_holder("n1", 3))
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 3)]));
    simulation.run(at(4_999));
    assert_eq!(simulation.store.writes.len(), 1, "{:?}", simulation.store.writes);
    simulation.run(at(5_000));
    assert_eq!(simulation.store.leases[&default_lease()].record.holder.as_deref(), Some("n2"));
}

#[test]
fn lease_epoch_never_decreases() {
    let mut store = store_with_holder("n1", 7);
    store.write_as_other(default_lease(), lease_held_by("", 1));
    store.leases.get_mut(&default_lease()).unwrap().epoch = Some("7".to_owned());
    let mut simulation =
        LeaseSimulation::new("n2", store).with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), Some(GroupHolder::Released { epoch: Epoch(7) }));
    simulation.set_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 2)]));
    assert_eq!(simulation.store.leases[&default_lease()].epoch.as_deref(), Some("7"));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), hello_node("n2", 7));
}

#[test]
fn non_owner_reads_lease_each_period_and_never_writes() {
    let mut simulation = LeaseSimulation::new("n2", store_with_holder("n1", 3))
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    let before = simulation.store.writes.len();
    simulation.run(at(12_000));
    assert_eq!(simulation.store.writes.len(), before);
    assert!((10..=13).contains(&simulation.store.reads), "{}", simulation.store.reads);
}

#[test]
fn previous_process_lease_is_kept_until_ownership_is_known() {
    let mut simulation = LeaseSimulation::new("n1", store_with_holder("n1", 3));
    let unsettled = NodeGroups { settled: false, ..node_groups(&[DEFAULT_GROUP], &[]) };
    simulation.set_groups(unsettled);
    simulation.run(at(4_000));
    assert_eq!(
        simulation.store.writes.len(),
        1,
        "nothing was let go: {:?}",
        simulation.store.writes
    );
    assert_eq!(holder(&simulation, DEFAULT_GROUP), hello_node("n1", 3));
    simulation.set_groups(node_groups(&[DEFAULT_GROUP], &[]));
    simulation.run(at(5_300));
    assert_eq!(simulation.store.leases[&default_lease()].record.holder, None);
    assert_eq!(simulation.store.leases[&default_lease()].epoch.as_deref(), Some("3"));
}

#[test]
fn shutdown_releases_leases_unless_successor_wrote_them() {
    let owned = node_groups(&[DEFAULT_GROUP, VIP], &[(DEFAULT_GROUP, 3), (VIP, 1)]);
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default()).with_groups(owned);
    assert!(!simulation.sync.is_finished());
    simulation.run(at(200));
    let successor = LeaseSimulation::new("n2", simulation.store.clone())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 4)]));
    simulation.store = successor.store;
    simulation.handle_input(Input::ShutdownRequested);
    assert!(simulation.sync.is_finished());
    assert_eq!(simulation.store.leases[&default_lease()].record.holder.as_deref(), Some("n2"));
    let own = &simulation.store.leases[&node_lease("n1")];
    assert_eq!((own.record.holder.as_deref(), own.owned.as_deref()), (None, Some("")));
    assert_eq!(simulation.sync.next_timeout(), None);
}

#[test]
fn shutdown_does_not_wait_for_an_unreachable_api_server() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 3)]));
    simulation.is_unreachable = true;
    simulation.handle_input(Input::ShutdownRequested);
    assert!(simulation.sync.is_finished());
}

#[test]
fn api_server_outage_only_delays_writes() {
    let mut simulation = LeaseSimulation::new("n1", store_with_holder("n1", 3))
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    simulation.is_unreachable = true;
    simulation.run(at(1_500));
    let before = simulation.sync.recorded_owners().cloned();
    simulation.set_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 4)]));
    simulation.run(at(9_500));
    assert_eq!(simulation.sync.recorded_owners().cloned(), before);
    simulation.is_unreachable = false;
    simulation.run(at(10_700));
    assert_eq!(simulation.store.leases[&default_lease()].epoch.as_deref(), Some("4"));
}

#[test]
fn own_lease_expires_locally_before_it_does_for_others() {
    let simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 3)]));
    let hello_node = simulation.sync.recorded_owners().unwrap()[&id(DEFAULT_GROUP)].expires_at;
    let other = LeaseSimulation::new("n2", simulation.store)
        .with_groups(node_groups(&[DEFAULT_GROUP], &[]));
    let theirs = other.sync.recorded_owners().unwrap()[&id(DEFAULT_GROUP)].expires_at;
    assert_eq!((hello_node, theirs), (at(4_000), at(5_000)));
}

#[test]
fn groups_without_own_lease_are_listed_in_node_lease() {
    let names = [VIP, "vip:2001:db8::8", "lease:kube-system/plndr-svcs-lock@eth1"];
    let owned: Vec<_> = names.iter().map(|name| (*name, 2)).collect();
    let simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&names, &owned));
    let text = "lease:kube-system/plndr-svcs-lock@eth1=2 vip:198.51.100.8=2 vip:2001:db8::8=2";
    assert_eq!(simulation.store.leases[&node_lease("n1")].owned.as_deref(), Some(text));
    assert_eq!(simulation.sync.watch_scope(), WatchScope::AllNamespaces);
    assert!(!simulation.store.leases.contains_key(&default_lease()), "nobody owns the group");
}

#[test]
fn gains_are_written_at_once_and_losses_at_renewal() {
    let names: Vec<String> =
        (0..1000).map(|n| format!("vip:10.0.{}.{}", n / 250, n % 250)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let owned: Vec<_> = names.iter().map(|name| (*name, 1)).collect();
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&names, &owned[..500]));
    simulation.run(at(2_500));
    simulation.set_groups(node_groups(&names, &owned[..400]));
    assert_eq!(simulation.writes(at(2_500)).len(), 0);
    simulation.set_groups(node_groups(&names, &owned));
    assert_eq!(simulation.writes(at(2_500)).len(), 1);
    simulation.set_groups(node_groups(&names, &owned[1..]));
    simulation.run(at(3_499));
    assert_eq!(simulation.writes(at(2_500)).len(), 1);
    simulation.run(at(3_500));
    assert_eq!(simulation.writes(at(2_500)).len(), 2);
    let text = simulation.store.leases[&node_lease("n1")].owned.clone().unwrap();
    assert_eq!(text.split(' ').count(), 999);
}

#[test]
fn many_changes_are_written_together() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 1)]));
    for epoch in 2..50 {
        simulation.set_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, epoch)]));
        simulation.run(at(10 * epoch));
    }
    simulation.run(at(600));
    assert!(simulation.store.writes.len() <= 7, "{:?}", simulation.store.writes);
    assert_eq!(simulation.store.leases[&default_lease()].epoch.as_deref(), Some("49"));
}

/// Returns the times of writes within these seconds, of a node that owns these groups.
fn writes_with(names: &[&str], seconds: std::ops::Range<u64>) -> Vec<Time> {
    let owned: Vec<_> = names.iter().map(|name| (*name, 1)).collect();
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(names, &owned));
    simulation.run(at(seconds.end * 1000 - 1));
    // However many there are, none of them expires.
    for lease in simulation.store.leases.keys() {
        let writes: Vec<_> =
            simulation.store.writes.iter().filter(|write| write.lease == *lease).collect();
        for pair in writes.windows(2) {
            assert!(pair[1].at.since(pair[0].at) <= Duration::from_millis(3_000), "{pair:?}");
        }
    }
    simulation.writes(at(seconds.start * 1000)).iter().map(|write| write.at).collect()
}

#[test]
fn up_to_three_leases_share_one_write_per_second() {
    let all = [VIP, DEFAULT_GROUP, CONTROL_PLANE_GROUP, "lease:shop/red", "lease:shop/blue"];
    for groups in 1..=all.len() {
        let writes = writes_with(&all[..groups], 10..20);
        assert_eq!(writes.len(), 10, "{groups}: {writes:?}");
        assert!(writes.windows(2).all(|pair| pair[1].since(pair[0]) >= Duration::from_secs(1)));
    }
}

#[test]
fn lease_named_by_service_is_never_written() {
    let (group, scheduler) =
        ("lease:kube-system/kube-scheduler", ObjectKey::new("kube-system", "kube-scheduler"));
    for holder in [None, Some(""), Some("n2_0b1c"), Some("n1")] {
        let mut store = SimulatedLeases::default();
        if let Some(holder) = holder {
            store.write_as_other(scheduler.clone(), lease_held_by(holder, 15));
        }
        let mut simulation =
            LeaseSimulation::new("n1", store).with_groups(node_groups(&[group], &[(group, 1)]));
        simulation.run(at(30_000));
        let listed = simulation.store.leases[&node_lease("n1")].owned.clone().unwrap();
        assert_eq!(listed.split(' ').count(), 1, "{listed}");
        simulation.set_groups(node_groups(&[], &[]));
        simulation.run(at(60_000));
        assert!(simulation.store.writes.iter().all(|write| write.lease != scheduler), "{holder:?}");
    }
}

#[test]
fn lease_of_an_unknown_group_is_released_and_forgotten() {
    let group = CONTROL_PLANE_GROUP;
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[group], &[(group, 1)]));
    simulation.set_groups(node_groups(&[], &[]));
    simulation.run(at(3_000));
    let lease = ObjectKey::new("kube-system", "plndr-cp-lock");
    assert_eq!(simulation.store.leases[&lease].record.holder, None);
    assert_eq!(
        simulation.sync.tracked_leases().map(|(lease, _)| lease).collect::<Vec<_>>(),
        [&default_lease()]
    );
}

#[test]
fn recorded_owners_wait_for_all_leases() {
    let mut simulation = LeaseSimulation::new("n1", store_with_holder("n2", 3));
    simulation.is_unreachable = true;
    simulation.set_groups(node_groups(&[DEFAULT_GROUP, VIP], &[]));
    simulation.run(at(2_000));
    simulation.is_unreachable = false;
    simulation.run(at(4_000));
    assert_eq!(simulation.sync.recorded_owners(), None, "the watch has told nothing yet");
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    assert_eq!(holder(&simulation, DEFAULT_GROUP), hello_node("n2", 3));
}

#[test]
fn group_listed_by_two_nodes_goes_to_higher_epoch() {
    let other = |node, epoch| {
        let store = LeaseSimulation::new(node, SimulatedLeases::default())
            .with_groups(node_groups(&[VIP], &[(VIP, epoch)]))
            .store;
        LeaseWatchEvent::Updated(node_lease(node), store.leases[&node_lease(node)].clone())
    };
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[VIP], &[(VIP, 2)]));
    simulation.handle_input(Input::WatchEvent(other("n2", 4)));
    simulation.handle_input(Input::WatchEvent(other("n3", 3)));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    assert_eq!(holder(&simulation, VIP), hello_node("n2", 4));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Deleted(node_lease("n2"))));
    assert_eq!(holder(&simulation, VIP), hello_node("n3", 3));
}

#[test]
fn renewals_update_recorded_owners_once_per_period() {
    let mut other = LeaseSimulation::new("n2", SimulatedLeases::default())
        .with_groups(node_groups(&[VIP], &[(VIP, 4)]));
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[VIP], &[]));
    simulation.handle_input(Input::WatchEvent(LeaseWatchEvent::Synced));
    let mut published = 0;
    for round in 1..=100_u64 {
        let mut seen = other.store.leases[&node_lease("n2")].clone();
        other.store.write_as_other(node_lease("n2"), seen.clone());
        seen.record.version = other.store.leases[&node_lease("n2")].record.version.clone();
        let before = simulation.sync.recorded_owners().cloned();
        simulation
            .handle_input(Input::WatchEvent(LeaseWatchEvent::Updated(node_lease("n2"), seen)));
        simulation.run(at(round * 100));
        published += u32::from(simulation.sync.recorded_owners().cloned() != before);
    }
    assert!((9..=12).contains(&published), "{published}");
    assert!(simulation.sync.recorded_owners().unwrap()[&id(VIP)].expires_at > at(13_500));
}

#[test]
fn owner_without_etcd_only_reads_its_lease_until_etcd_is_back() {
    let mut simulation = LeaseSimulation::new("n1", SimulatedLeases::default())
        .with_groups(node_groups(&[DEFAULT_GROUP], &[(DEFAULT_GROUP, 3)]));
    simulation.handle_input(Input::EtcdLost(Some(default_lease())));
    simulation.run(at(10_500));
    assert_eq!(simulation.writes(at(1)).len(), 0);
    assert!(simulation.store.reads >= 10, "it has to see a new holder");
    simulation.handle_input(Input::EtcdLost(None));
    assert_eq!(simulation.writes(at(1)).len(), 1);
}
