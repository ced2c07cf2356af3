//! Keeps the egress tables in the kernel, and counts and ends their connections.

use crate::net::conntrack::{delete_matching_entries, for_each_entry};
use crate::net::netfilter::NetfilterSocket;
use crate::net::nftables::pairs::TablePairs;
use crate::net::nftables::remove_table;
use announcer_core::egress::connections::{Counter, Outdated, UsageByVip};
use announcer_core::egress::rules::EgressRules;
use announcer_core::egress::table::{TABLE_SUFFIX, install_batches};
use announcer_core::model::hello::Sender;
use announcer_core::wire::nftables::TableKind;
use std::io;
use std::time::{Duration, Instant};
use types::address::{Family, Vip};

const FAMILIES: [Family; 2] = [Family::V4, Family::V6];
/// Interval at which tables are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which connections are counted; a dump of 100,000 takes about a tenth of a second.
const COUNT_INTERVAL: Duration = Duration::from_secs(5);
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);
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
    socket: Option<NetfilterSocket>,
    counts_closed: bool,
    renew_at: Instant,
    check_at: Instant,
    count_at: Instant,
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
        Self {
            pairs,
            rules: None,
            error: None,
            socket: None,
            counts_closed: kernel_version().is_some_and(|version| version < (6, 5)),
            renew_at: now,
            check_at: now,
            count_at: now,
        }
    }

    pub(super) fn has_inherited(&self) -> bool {
        self.rules.is_none() && !self.pairs.outdated().is_empty()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        (self.pairs.has_tables(TABLE_SUFFIX) || self.error.is_some()).then_some(self.check_at)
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
            // The port filter needs no NAT.
            Some(_) => {
                drop(self.install_all(&EgressRules { translations: Vec::new(), ..rules.clone() }))
            }
            None => {}
        }
        let before = self.rules.replace(rules.clone()).unwrap_or_default();
        // The earlier table would translate the next packet of a connection that has just been ended.
        self.remove_outdated();
        let outdated = Outdated::new(&before, rules);
        if !outdated.pods().is_empty()
            && let Err(error) =
                delete_matching_entries(&outdated.pods(), |entry| outdated.contains(entry))
        {
            tracing::warn!(%error, "failed to delete conntrack entries of pods, their connections keep their source address");
        }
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

    /// Brings `usage` of `vips` up to date, if that is due.
    pub(super) fn count(&mut self, vips: impl Iterator<Item = Vip>, usage: &mut UsageByVip) {
        let Some(rules) = &self.rules else { return };
        let (mut counter, now) = (Counter::new(vips, rules, self.counts_closed), Instant::now());
        if now < self.count_at && !counter.is_outdated(usage) {
            return;
        }
        self.count_at = now + COUNT_INTERVAL;
        for family in FAMILIES {
            let is_installed = self.pairs.current(TABLE_SUFFIX, family.into()).is_some();
            if !is_installed || rules.translations.is_empty() {
                continue;
            }
            self.socket = self.socket.take().or_else(|| NetfilterSocket::open().ok());
            let add = |entry| counter.add(&entry);
            let dump = |socket| for_each_entry(socket, family, now + COUNT_TIMEOUT, add);
            if let Some(Err(error)) = self.socket.as_ref().map(dump) {
                tracing::debug!(%error, "failed to count the connections of egress");
                self.socket = None;
            }
        }
        *usage = counter.finish();
    }
}

fn kernel_version() -> Option<(u32, u32)> {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").ok()?;
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(|part| part.parse().ok());
    Some((numbers.next()??, numbers.next()??))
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
