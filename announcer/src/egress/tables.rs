//! Keeps the egress tables in the kernel.

use crate::net::nftables::pairs::TablePairs;
use crate::net::nftables::{NftablesTable, remove_table};
use announcer_core::egress::rules::EgressRules;
use announcer_core::egress::table::{TABLE_SUFFIX, install_batches, pod_set};
use announcer_core::model::hello::Sender;
use announcer_core::wire::nftables::TableKind;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use types::address::Family;

const FAMILIES: [Family; 2] = [Family::V4, Family::V6];
/// Interval at which tables are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the lifetime is renewed, and tables that were refused are tried again.
const RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// Lifetime of the tables: they have to outlast a restart that begins just before a renewal.
const TABLE_LIFETIME: Duration = Duration::from_secs(90);

/// Owner of the egress tables of this instance. A change fills a table under one name while that of the other still translates.
pub(super) struct EgressTables {
    pairs: TablePairs,
    /// `None` before the first ones.
    rules: Option<EgressRules>,
    error: Option<String>,
    renew_at: Instant,
    check_at: Instant,
}

impl EgressTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(sender: &Sender, removes_original: bool) -> Self {
        let mut pairs =
            TablePairs::new("egress", TableKind::EgressA, TableKind::EgressB, &sender.instance);
        if let Err(error) = pairs.inherit() {
            tracing::debug!(%error, "cannot list the egress tables of the previous process");
        }
        pairs.close_unused_sockets();
        if removes_original {
            remove_original_tables(sender.instance_name());
        }
        let now = Instant::now();
        Self { pairs, rules: None, error: None, renew_at: now, check_at: now }
    }

    pub(super) fn has_inherited(&self) -> bool {
        self.rules.is_none() && !self.pairs.outdated().is_empty()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        (self.pairs.has_tables(TABLE_SUFFIX) || self.error.is_some()).then_some(self.check_at)
    }

    /// Returns the pods in the tables of the previous process.
    pub(super) fn inherited_pods(&self) -> BTreeSet<IpAddr> {
        let sets = self.pairs.outdated().iter().flat_map(read_pod_sets);
        sets.flat_map(|(_, pods)| pods).collect()
    }

    /// Keeps the tables of the previous process from expiring while this one has no rules. Returns when to call it again.
    pub(super) fn renew_inherited(&mut self) -> Option<Instant> {
        if !self.has_inherited() {
            return None;
        }
        let now = Instant::now();
        if now >= self.renew_at {
            self.renew_at = now + RENEW_INTERVAL;
            for table in self.pairs.outdated() {
                if let Err(error) = renew(table) {
                    tracing::warn!(table = %table.name(), %error, "cannot renew the egress table of the previous process, retrying");
                }
            }
        }
        Some(self.renew_at)
    }

    /// Calls [`Self::sync`] with the same `rules` as before, if a check is due. It costs next to nothing otherwise.
    pub(super) fn check(&mut self, rules: &EgressRules) {
        if Instant::now() >= self.check_at {
            self.sync(rules);
        }
    }

    /// Has the kernel follow `rules`. Returns why it does not.
    pub(super) fn sync(&mut self, rules: &EgressRules) -> Option<String> {
        let now = Instant::now();
        let mut is_due = self.rules.as_ref() != Some(rules) || now >= self.renew_at;
        if now >= self.check_at {
            self.check_at = now + CHECK_INTERVAL;
            is_due |= !self.pairs.verify(TABLE_SUFFIX);
        }
        if !is_due {
            return self.error.clone();
        }
        self.renew_at = now + RENEW_INTERVAL;
        let error = self.install_all(rules);
        let had_failed = std::mem::replace(&mut self.error, error).is_some();
        match &self.error {
            // The earlier tables go on until the second attempt.
            Some(error) if !had_failed => {
                tracing::warn!(%error, "cannot install the nftables table for egress");
                self.renew_at = self.check_at;
                return self.error.clone();
            }
            Some(_) => drop(self.install_all(&EgressRules::default())),
            None => {}
        }
        self.rules = Some(rules.clone());
        self.remove_outdated();
        self.error.clone()
    }

    /// Returns the first error.
    fn install_all(&mut self, rules: &EgressRules) -> Option<String> {
        let results = FAMILIES.map(|family| self.install(family, rules));
        results.into_iter().find_map(Result::err).map(|error| error.to_string())
    }

    fn install(&mut self, family: Family, rules: &EgressRules) -> io::Result<()> {
        if !rules.has_family(family) {
            self.pairs.retire(TABLE_SUFFIX, family.into());
            return Ok(());
        }
        let spare = self.pairs.spare(TABLE_SUFFIX, family.into())?;
        let name = spare.name().clone();
        self.pairs.install(spare, || install_batches(&name, family, rules, TABLE_LIFETIME))
    }

    fn remove_outdated(&mut self) {
        for family in FAMILIES {
            self.pairs.remove_outdated(TABLE_SUFFIX, family.into());
        }
    }
}

/// Returns the sets of pods in `table`, by name.
fn read_pod_sets(table: &NftablesTable) -> BTreeMap<String, Vec<IpAddr>> {
    let mut sets = BTreeMap::new();
    for name in (0..u32::MAX).map(pod_set) {
        // The set after the last one is an error. An empty one has expired, and all others with it.
        let pods = table.read_set_addresses(&name).unwrap_or_default();
        if pods.is_empty() {
            break;
        }
        sets.insert(name, pods);
    }
    sets
}

/// Gives all elements of `table` that expire their whole lifetime again.
fn renew(table: &NftablesTable) -> io::Result<()> {
    for set in (0..u32::MAX).map(pod_set) {
        let exists = table.renew_set_addresses(&set, TABLE_LIFETIME)?;
        if !exists {
            break;
        }
    }
    Ok(())
}

/// Removes the tables that the original kube-vip has with this `instance_name`.
fn remove_original_tables(instance: &str) {
    // Without a name this program has a default, and the original none.
    let infix = if instance == "svc" { String::new() } else { format!("_{instance}") };
    for (family, suffix) in FAMILIES.into_iter().zip(["v4", "v6"]) {
        let table = format!("kube_vip{infix}_{suffix}");
        if let Err(error) = remove_table(family.into(), &table) {
            tracing::warn!(table, %error, "failed to remove nftables table of the original kube-vip");
        }
    }
}
