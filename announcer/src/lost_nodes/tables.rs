//! Keeps the tables of [`announcer_core::lost_nodes::table`] installed, and deletes the conntrack entries that they outdate.

use crate::net::conntrack::{DELETE_BATCH_SIZE, delete_entries, for_each_entry};
use crate::net::netfilter::NetfilterSocket;
use crate::net::nftables::pairs::TablePairs;
use announcer_core::lost_nodes::avoidance::is_outdated;
use announcer_core::lost_nodes::planning::PortRules;
use announcer_core::lost_nodes::table::{RENEWAL_INTERVAL, install_batches, renewal_batches};
use announcer_core::wire::nftables::TableKind;
use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};
use types::address::Family;

/// Stands for the interface in the names of the tables.
const ALL_INTERFACES: &str = "all";
/// Time from new rules to the cleanup of conntrack. A pod that is alive after all has answered its last SYN by then, so no
/// connection is established between the reading of its entry and the deletion.
const CLEANUP_DELAY: Duration = Duration::from_millis(100);
/// Time limit for reading conntrack; the rules must not expire meanwhile.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The tables of both families. Its methods wait for the kernel.
pub(super) struct Tables {
    pairs: TablePairs,
    rules: PortRules,
    mark: u32,
    /// Why the kernel does not have `rules`.
    problem: Option<String>,
    renew_at: Instant,
    cleanup_at: Option<Instant>,
}

impl Tables {
    /// Removes the tables of a previous process, whose endpoints and source ranges may be out of date.
    pub(super) fn new(instance: &str) -> Self {
        let mut pairs =
            TablePairs::new("lost nodes", TableKind::LostNodesA, TableKind::LostNodesB, instance);
        if let Err(error) = pairs.inherit() {
            tracing::debug!(%error, "failed to list the nftables tables of a previous process");
        }
        pairs.remove_all(ALL_INTERFACES);
        pairs.close_unused_sockets();
        Self {
            pairs,
            rules: PortRules::new(),
            mark: 0,
            problem: None,
            renew_at: Instant::now(),
            cleanup_at: None,
        }
    }

    pub(super) fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        if self.rules.is_empty() {
            return None;
        }
        Some(self.cleanup_at.map_or(self.renew_at, |cleanup_at| cleanup_at.min(self.renew_at)))
    }

    /// Makes `rules` all that the kernel has, and does what is due.
    pub(super) fn sync(&mut self, rules: PortRules, mark: u32) {
        let mut needs_install = rules != self.rules || mark != self.mark;
        self.rules = rules;
        self.mark = mark;
        if !needs_install && Instant::now() >= self.renew_at {
            needs_install = !self.renew();
        }
        if needs_install {
            self.install();
        }
        if self.cleanup_at.take_if(|due| Instant::now() >= *due).is_some()
            && let Err(error) = self.clean_up_conntrack()
        {
            tracing::warn!(%error, "failed to delete conntrack entries, UDP flows may stay with the pods of a lost node");
        }
    }

    fn families(&self) -> BTreeSet<Family> {
        self.rules.keys().map(|(vip, _)| Family::of(*vip)).collect()
    }

    fn install(&mut self) {
        self.problem = None;
        self.renew_at = Instant::now() + RENEWAL_INTERVAL;
        let wanted = self.families();
        for family in [Family::V4, Family::V6] {
            self.pairs.retire(ALL_INTERFACES, family.into());
            if wanted.contains(&family)
                && let Err(error) = self.install_family(family)
            {
                self.problem = Some(error.to_string());
            }
            // Also after an error: the old rules may admit clients that the Service now refuses.
            self.pairs.remove_outdated(ALL_INTERFACES, family.into());
        }
        if wanted.is_empty() || self.problem.is_some() {
            self.cleanup_at = None;
        } else if self.cleanup_at.is_none() {
            self.cleanup_at = Some(Instant::now() + CLEANUP_DELAY);
        }
    }

    fn install_family(&mut self, family: Family) -> io::Result<()> {
        let spare = self.pairs.spare(ALL_INTERFACES, family.into())?;
        let name = spare.name().clone();
        self.pairs.install(spare, || install_batches(name.table(), family, &self.rules, self.mark))
    }

    /// Returns false if the tables have to be installed again.
    fn renew(&mut self) -> bool {
        self.renew_at = Instant::now() + RENEWAL_INTERVAL;
        if !self.pairs.verify(ALL_INTERFACES) {
            return false;
        }
        for family in self.families() {
            let Some(table) = self.pairs.current(ALL_INTERFACES, family.into()) else {
                return false;
            };
            let batches = renewal_batches(table.name().table(), family, &self.rules);
            if batches.iter().any(|batch| table.change(batch).is_err()) {
                return false;
            }
        }
        true
    }

    fn clean_up_conntrack(&self) -> io::Result<()> {
        let socket = NetfilterSocket::open()?;
        let deadline = Instant::now() + CLEANUP_TIMEOUT;
        for family in self.families() {
            let mut outdated = Vec::new();
            for_each_entry(&socket, family, deadline, |entry| {
                if is_outdated(&entry, &self.rules) {
                    outdated.push(entry);
                }
            })?;
            for batch in outdated.chunks(DELETE_BATCH_SIZE) {
                delete_entries(&socket, batch)?;
            }
        }
        Ok(())
    }
}
