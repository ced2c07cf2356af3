//! Keeps the nftables tables of a feature in the kernel. The feature passes its batches, by [`TableRules`], and the keeper does the rest:
//!
//! - It takes over the tables of the previous process, and can keep them from expiring until there are rules.
//! - It changes a table in place if the feature has batches for that, and replaces it otherwise.
//! - At each check it installs the tables that another program has flushed, removed or replaced.
//! - It renews tables, and retries those that the kernel has refused, by one [`schedule`].
//!
//! It has no thread of its own, and its methods wait for the kernel. Dropping it leaves the tables, whose elements expire.

mod schedule;

use crate::kernel_features;
use crate::net::nftables::NftablesTable;
use crate::net::nftables::pairs::TablePairs;
use crate::table_keeper::schedule::{Schedule, Work, least_remaining};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

/// Time between two checks. A table is back this long after `nft flush ruleset`, plus the time of its installation.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// What a feature wants in its tables on one interface. There is at most one table in each family.
pub(crate) trait TableRules: Clone + PartialEq {
    /// Name of the feature in the log.
    const FEATURE: &'static str;
    /// What users notice while the kernel refuses a table, for the log.
    const WITHOUT_TABLE: &'static str;
    /// The kinds that replace each other in turns. With the same kind twice, the first batch replaces the table.
    const KINDS: [TableKind; 2];
    const ON_REFUSAL: OnRefusal = OnRefusal::KeepFormerTable;
    /// Whether the pauses between the retries of a refused table grow. Otherwise it is tried at each check.
    const BACKS_OFF: bool = true;
    /// If the kernel lacks one of these, that is the error, and no batch is sent.
    const KERNEL_FEATURES: &'static [KernelFeature] = &[];

    fn needs_table(&self, family: TableFamily) -> bool;

    /// Returns the time for which the batches make a table work; `None` if it needs no renewal.
    fn lifetime(&self) -> Option<Duration>;

    /// Returns the transactions that create the table, in place of one with that name.
    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch>;

    /// Returns the transactions that bring a table from the rules `before` to these; `None` if it has to be replaced.
    fn change_batches(
        &self,
        _before: &Self,
        _name: &TableName,
        _family: TableFamily,
    ) -> Option<Vec<Batch>> {
        None
    }

    /// Returns the transactions that give a table its whole lifetime again; `None` if it is replaced for that.
    fn renewal_batches(&self, _name: &TableName, _family: TableFamily) -> Option<Vec<Batch>> {
        None
    }
}

/// What becomes of the tables of an interface when the kernel refuses one. That depends on what outdated rules would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnRefusal {
    /// The table that it should replace goes on until it expires.
    KeepFormerTable,
    /// The table that it should replace is removed.
    RemoveFormerTable,
    /// The tables of all families are removed, if the next attempt fails too.
    RemoveAllIfRepeated,
    /// The tables of all families are removed, and new rules wait for the next attempt.
    RemoveAllAndWait,
}

/// Why a check has installed a new table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Installation {
    /// It has replaced one that still worked.
    Renewal,
    /// Packets have passed without it: it was removed, or refused.
    Repair,
}

/// The rules of one interface, and the state of their tables.
#[derive(Debug)]
struct Kept<R> {
    rules: R,
    schedule: Schedule,
}

/// Owner of the tables of one feature. Where they belong to no interface, a suffix stands in its place.
#[derive(Debug)]
pub(crate) struct TableKeeper<R> {
    pairs: TablePairs,
    interfaces: BTreeMap<String, Kept<R>>,
    check_at: Instant,
}

impl<R: TableRules> TableKeeper<R> {
    /// Creates the keeper for `instance`. It asks the kernel nothing yet.
    pub(crate) fn new(instance: &str) -> Self {
        let [a, b] = R::KINDS;
        Self {
            pairs: TablePairs::new(R::FEATURE, a, b, instance),
            interfaces: BTreeMap::new(),
            check_at: Instant::now(),
        }
    }

    /// Creates a keeper that has [inherited](Self::inherit). It holds no socket until the feature is used.
    pub(crate) fn with_inherited(instance: &str) -> Self {
        let mut keeper = Self::new(instance);
        drop(keeper.inherit());
        keeper.pairs.close_unused_sockets();
        keeper
    }

    /// Creates a keeper, and removes the tables that a previous process has left.
    pub(crate) fn without_inherited(instance: &str) -> Self {
        let mut keeper = Self::with_inherited(instance);
        keeper.retain(|_| false);
        keeper
    }

    /// Takes over the tables that a previous process has left in the network namespace of this thread. They stay until their
    /// interface gets rules, or is removed.
    pub(crate) fn inherit(&mut self) -> io::Result<()> {
        self.pairs.inherit().inspect_err(|error| {
            tracing::debug!(table = R::FEATURE, %error, "failed to list the nftables tables of the previous process");
        })
    }

    /// Returns the tables of the previous process that are still there.
    pub(crate) fn inherited(&self) -> impl Iterator<Item = &NftablesTable> {
        let has_no_rules =
            |table: &&NftablesTable| !self.interfaces.contains_key(table.name().interface());
        self.pairs.outdated().iter().filter(has_no_rules)
    }

    /// Keeps the tables from expiring that are inherited, or go on after a refusal; call it at each check. `sets` names their sets of
    /// addresses, and may be endless.
    pub(crate) fn renew_outdated(
        &self,
        sets: impl IntoIterator<Item = impl AsRef<str>> + Clone,
        lifetime: Duration,
    ) {
        for table in self.pairs.outdated() {
            renew_sets(table, sets.clone(), lifetime);
        }
    }

    /// Returns the rules that were set last, whether or not the kernel has them.
    pub(crate) fn rules(&self, interface: &str) -> Option<&R> {
        self.interfaces.get(interface).map(|kept| &kept.rules)
    }

    /// Returns why the kernel does not have them.
    pub(crate) fn error(&self, interface: &str) -> Option<&str> {
        self.interfaces.get(interface)?.schedule.error()
    }

    /// Returns a table that has them.
    pub(crate) fn table(&self, interface: &str, family: TableFamily) -> Option<&NftablesTable> {
        self.pairs.current(interface, family)
    }

    /// Returns the tables that have them.
    pub(crate) fn tables_mut(
        &mut self,
        interface: &str,
    ) -> impl Iterator<Item = &mut NftablesTable> {
        self.pairs.current_mut(interface)
    }

    /// Returns whether `interface` has any table, also an inherited one.
    pub(crate) fn has_tables(&self, interface: &str) -> bool {
        self.pairs.has_tables(interface)
    }

    /// Has the kernel follow `rules`, if they are new. Returns whether it has installed a table.
    pub(crate) fn set(&mut self, interface: &str, rules: &R) -> bool {
        if self.rules(interface) == Some(rules) {
            return false;
        }
        if self.next_check().is_none() {
            self.check_at = Instant::now() + CHECK_INTERVAL;
        }
        let (before, schedule) =
            self.interfaces.remove(interface).map(|kept| (kept.rules, kept.schedule)).unzip();
        let mut kept = Kept { rules: rules.clone(), schedule: schedule.unwrap_or_default() };
        let had_error = kept.schedule.error().is_some();
        let waits = R::ON_REFUSAL == OnRefusal::RemoveAllAndWait && had_error;
        let mut has_installed = false;
        if !waits {
            let changes = families::<R>().map(|family| (family, Work::Change)).collect();
            has_installed = self.update(interface, &mut kept, before.as_ref(), changes).is_some();
        }
        self.interfaces.insert(interface.to_owned(), kept);
        has_installed
    }

    /// Removes the rules and tables of `interface`, also inherited ones.
    pub(crate) fn remove(&mut self, interface: &str) {
        self.interfaces.remove(interface);
        self.pairs.remove_all(interface);
    }

    /// Does that for each interface that is not wanted.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        let inherited = self.inherited().map(|table| table.name().interface().to_owned());
        let known: BTreeSet<String> = inherited.chain(self.interfaces.keys().cloned()).collect();
        for interface in known.iter().filter(|interface| !is_wanted(interface)) {
            self.remove(interface);
        }
    }

    /// Returns when the next check is due; `None` while no table is wanted.
    pub(crate) fn next_check(&self) -> Option<Instant> {
        self.interfaces.values().any(|kept| !kept.schedule.is_empty()).then_some(self.check_at)
    }

    pub(crate) fn is_check_due(&self) -> bool {
        self.next_check().is_some_and(|at| Instant::now() >= at)
    }

    /// Verifies, repairs and renews the tables. Returns the interfaces that have got a new one.
    ///
    /// It is for a caller that has a timer of its own, with [`CHECK_INTERVAL`].
    pub(crate) fn check(&mut self) -> BTreeMap<String, Installation> {
        self.verify();
        self.repair_and_renew()
    }

    /// Does the same if [`Self::next_check`] has come, and costs next to nothing otherwise.
    pub(crate) fn check_if_due(&mut self) -> BTreeMap<String, Installation> {
        if self.is_check_due() { self.check() } else { BTreeMap::new() }
    }

    /// The first half of a check. After it, the counters of [`Self::tables_mut`] can be trusted.
    pub(crate) fn verify(&mut self) {
        for interface in self.interfaces.keys() {
            self.pairs.verify(interface);
        }
    }

    /// The second half of a check. The counters of a table that it replaces are lost.
    pub(crate) fn repair_and_renew(&mut self) -> BTreeMap<String, Installation> {
        let now = Instant::now();
        self.check_at = now + CHECK_INTERVAL;
        let mut installations = BTreeMap::new();
        let mut interfaces = std::mem::take(&mut self.interfaces);
        for (interface, kept) in &mut interfaces {
            let is_intact = |family| self.pairs.current(interface, family).is_some();
            let due = kept.schedule.due_work(now, kept.rules.lifetime(), is_intact);
            if !due.is_empty()
                && let Some(installation) = self.update(interface, kept, None, due)
            {
                installations.insert(interface.clone(), installation);
            }
        }
        self.interfaces = interfaces;
        installations
    }

    /// Does `work` on the tables of `interface`. The former tables are removed only when all new ones are there.
    fn update(
        &mut self,
        interface: &str,
        kept: &mut Kept<R>,
        before: Option<&R>,
        work: BTreeMap<TableFamily, Work>,
    ) -> Option<Installation> {
        let Kept { rules, schedule } = kept;
        let former_error = schedule.error().map(str::to_owned);
        let (now, mut installation, mut is_refused) = (Instant::now(), None, false);
        let expires_at = rules.lifetime().map(|lifetime| now + lifetime);
        for family in families::<R>() {
            let Some(&work) = work.get(&family) else { continue };
            if !rules.needs_table(family) {
                self.pairs.retire(interface, family);
                schedule.forget(family);
                continue;
            }
            let current = self.pairs.current(interface, family);
            if current.is_some_and(|table| change_in_place(table, rules, before, work)) {
                schedule.on_changed(family, work, expires_at);
                continue;
            }
            let cause = current.map_or(Installation::Repair, |_| Installation::Renewal);
            match self.install(interface, family, rules) {
                Ok(()) => {
                    schedule.on_installed(family, expires_at);
                    installation = installation.max(Some(cause));
                }
                Err(error) => {
                    schedule.on_refused(family, error.to_string());
                    is_refused = true;
                }
            }
        }
        if is_refused && R::BACKS_OFF {
            schedule.delay_retry(Instant::now());
        }
        if let Some(error) =
            schedule.error().filter(|error| Some(*error) != former_error.as_deref())
        {
            tracing::warn!(%interface, table = R::FEATURE, error, "failed to install nftables table, {}; retrying", R::WITHOUT_TABLE);
        }
        let removes_all = match R::ON_REFUSAL {
            OnRefusal::KeepFormerTable | OnRefusal::RemoveFormerTable => false,
            OnRefusal::RemoveAllIfRepeated => is_refused && former_error.is_some(),
            OnRefusal::RemoveAllAndWait => is_refused,
        };
        if removes_all {
            self.pairs.remove_all(interface);
            schedule.refuse_all(families::<R>());
            return None;
        }
        for family in families::<R>() {
            if !schedule.is_refused(family) || R::ON_REFUSAL == OnRefusal::RemoveFormerTable {
                self.pairs.remove_outdated(interface, family);
            }
        }
        installation
    }

    fn install(&mut self, interface: &str, family: TableFamily, rules: &R) -> io::Result<()> {
        self.pairs.retire(interface, family);
        let mut features = R::KERNEL_FEATURES.iter();
        if let Some(missing) = features.find(|feature| !kernel_features::has(**feature)) {
            return Err(io::Error::other(format!("the kernel lacks {}", missing.name())));
        }
        let spare = self.pairs.spare(interface, family)?;
        let name = spare.name().clone();
        self.pairs.install(spare, || rules.install_batches(&name, family))
    }
}

fn families<R: TableRules>() -> impl Iterator<Item = TableFamily> {
    let [kind, _] = R::KINDS;
    kind.families().iter().copied()
}

/// Returns false if `table` has to be replaced.
fn change_in_place<R: TableRules>(
    table: &NftablesTable,
    rules: &R,
    before: Option<&R>,
    work: Work,
) -> bool {
    let (name, family) = (table.name(), table.family());
    let batches = match work {
        Work::Change => before.and_then(|before| rules.change_batches(before, name, family)),
        Work::Renew => rules.renewal_batches(name, family),
        Work::Install => None,
    };
    let Some(batches) = batches else { return false };
    let result = batches.iter().try_for_each(|batch| table.change(batch)).map_err(io::Error::from);
    if let Err(error) = &result {
        tracing::info!(table = %name, %error, "failed to change nftables table, reinstalling it");
    }
    result.is_ok()
}

/// Renews the addresses in those `sets` of an outdated table that are due. It stops at the first set that the table does not have.
pub(crate) fn renew_sets(
    table: &NftablesTable,
    sets: impl IntoIterator<Item = impl AsRef<str>>,
    lifetime: Duration,
) {
    for set in sets {
        let result = table.renew_set_if_expiring(set.as_ref(), least_remaining(lifetime), lifetime);
        if let Err(error) = result.map_err(io::Error::from) {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::debug!(table = %table.name(), %error, "failed to renew outdated nftables table, retrying");
            }
            return;
        }
    }
}
