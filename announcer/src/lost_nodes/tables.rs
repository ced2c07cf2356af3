//! Keeps the tables of [`announcer_core::lost_nodes::table`] installed, and deletes the conntrack entries that they outdate.

use crate::net::conntrack::{Conntrack, delete_matching_entries};
use crate::table_keeper::{Installation, OnRefusal, TableKeeper, TableRules};
use announcer_core::lost_nodes::avoidance::{Avoided, EntryFate};
use announcer_core::lost_nodes::table::{LIFETIME, PortRules, install_batches, renewal_batches};
use announcer_core::wire::conntrack::AddressField;
use announcer_core::wire::conntrack_scan::ConntrackScan;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use types::address::Family;

/// Stands for the interface in the names of the tables.
const ALL_INTERFACES: &str = "all";
/// Time from new rules to the cleanup of conntrack. A pod that is alive after all has answered its last SYN by then, so no
/// connection is established between the reading of its entry and the deletion.
const CLEANUP_DELAY: Duration = Duration::from_millis(100);
/// Time limit for reading conntrack; the rules must not expire meanwhile.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, PartialEq)]
struct AvoidanceRules {
    rules: PortRules,
    /// The mark for which kube-proxy masquerades.
    mark: u32,
}

impl TableRules for AvoidanceRules {
    const FEATURE: &str = "lost nodes";
    const WITHOUT_TABLE: &str = "connections still go to the pods of lost nodes";
    const KINDS: [TableKind; 2] = [TableKind::LostNodesA, TableKind::LostNodesB];
    // The old rules may admit clients that the Service now refuses.
    const ON_REFUSAL: OnRefusal = OnRefusal::RemoveFormerTable;

    fn needs_table(&self, family: TableFamily) -> bool {
        self.rules.keys().any(|(vip, _)| family == Family::of(*vip).into())
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let batches = |family| install_batches(name.table(), family, &self.rules, self.mark);
        family.address_family().map(batches).unwrap_or_default()
    }

    fn renewal_batches(&self, name: &TableName, family: TableFamily) -> Option<Vec<Batch>> {
        Some(renewal_batches(name.table(), family.address_family()?, &self.rules))
    }
}

/// The tables of both families. Its methods wait for the kernel.
pub(super) struct Tables {
    keeper: TableKeeper<AvoidanceRules>,
    avoided: Avoided,
    cleanup_at: Option<Instant>,
    has_waiting_flows: bool,
}

impl Tables {
    /// Removes the tables of a previous process, whose endpoints and source ranges may be out of date.
    pub(super) fn new(instance: &str) -> Self {
        Self {
            keeper: TableKeeper::without_inherited(instance),
            avoided: Avoided::default(),
            cleanup_at: None,
            has_waiting_flows: false,
        }
    }

    /// Returns why the kernel does not have the rules.
    pub(super) fn problem(&self) -> Option<&str> {
        self.keeper.error(ALL_INTERFACES)
    }

    /// Returns whether the last cleanup has left entries that are deleted unless their pod is back soon.
    pub(super) const fn has_waiting_flows(&self) -> bool {
        self.has_waiting_flows
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.keeper.next_check().into_iter().chain(self.cleanup_at).min()
    }

    /// Makes the rules of `avoided` all that the kernel has, and does what is due.
    pub(super) fn sync(&mut self, avoided: Avoided, mark: u32) {
        if !avoided.abandoned.is_subset(&self.avoided.abandoned) {
            self.cleanup_at.get_or_insert_with(Instant::now);
        }
        let rules = AvoidanceRules { rules: avoided.rules.clone(), mark };
        self.avoided = avoided;
        let is_changed = self.keeper.set(ALL_INTERFACES, &rules);
        self.check_if_due();
        if self.avoided.rules.is_empty() || self.problem().is_some() {
            self.cleanup_at = None;
            self.has_waiting_flows = false;
        } else if is_changed {
            self.schedule_cleanup();
        }
        if self.cleanup_at.take_if(|due| Instant::now() >= *due).is_some()
            && let Err(error) = self.clean_up_conntrack()
        {
            tracing::warn!(%error, "failed to delete conntrack entries, UDP flows may stay with the pods of a lost node");
        }
    }

    /// It is also called while conntrack is read, which can take seconds.
    fn check_if_due(&mut self) {
        if self.keeper.check_if_due().get(ALL_INTERFACES) == Some(&Installation::Repair) {
            self.schedule_cleanup();
        }
    }

    fn schedule_cleanup(&mut self) {
        self.cleanup_at.get_or_insert_with(|| Instant::now() + CLEANUP_DELAY);
    }

    fn families(&self) -> BTreeSet<Family> {
        self.avoided.rules.keys().map(|(vip, _)| Family::of(*vip)).collect()
    }

    fn clean_up_conntrack(&mut self) -> io::Result<()> {
        let mut has_waiting_flows = false;
        let scan = ConntrackScan::of_families(self.families());
        delete_matching_entries(scan, Instant::now() + CLEANUP_TIMEOUT, |entry| {
            self.check_if_due();
            let fate = self.avoided.judge(entry);
            has_waiting_flows |= fate == EntryFate::Waits;
            fate == EntryFate::Deleted
        })?;
        self.has_waiting_flows = has_waiting_flows;
        Ok(())
    }

    /// Deletes the entries of the connections to `addresses` that lead to another pod. Their next packet gets a reset.
    pub(super) fn end_redirected_connections(&mut self, addresses: &BTreeSet<IpAddr>) {
        let scan =
            ConntrackScan::of_addresses(addresses.iter().copied(), &[AddressField::Destination]);
        let result = delete_matching_entries(scan, Instant::now() + CLEANUP_TIMEOUT, |entry| {
            self.check_if_due();
            let [_, destination, answering, _] = entry.addresses;
            addresses.contains(&destination) && answering != destination
        });
        if let Err(error) = result {
            tracing::warn!(%error, "failed to delete conntrack entries, an ingress controller may keep connections to the wrong pod");
        }
    }
}

/// Returns the destinations of the open connections from `sources` that another address answers, each with that address.
pub(super) fn translated_connections(sources: &BTreeSet<IpAddr>) -> BTreeSet<(IpAddr, IpAddr)> {
    let mut found = BTreeSet::new();
    let scan = ConntrackScan::of_addresses(sources.iter().copied(), &[AddressField::Source]);
    let result = Conntrack::default().read(scan, Instant::now() + CLEANUP_TIMEOUT, |entry| {
        let [source, destination, answering, _] = entry.addresses;
        if entry.is_open_tcp && answering != destination && sources.contains(&source) {
            found.insert((destination, answering));
        }
    });
    if let Err(error) = result {
        tracing::warn!(%error, "failed to read conntrack entries, an ingress controller may keep connections to the wrong pod");
    }
    found
}
