//! Keeps the table of [`announcer_core::port_filter`] in the kernel. It runs on the nftables thread.
//!
//! Dropping the value leaves the table, so that no port is open after a crash. Its addresses expire after those on the interfaces.

pub mod report;

use crate::kernel_features;
use crate::net::nftables::pairs::TablePairs;
use crate::net::nftables::{InstanceTables, NftablesTable};
use crate::port_filter::report::PortFilterReport;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::port_filter::table::{self, GUARDED_SETS, RESTRICTED_SETS, TABLE_SUFFIX};
use announcer_core::port_filter::{FilterRules, changes};
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind};
use shared::tasks::send_if_changed;
use std::io;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The port filter of this instance. Its methods take the `timeout` after which no address of this node is left without a renewal.
#[derive(Debug)]
pub struct PortFilter {
    pairs: TablePairs,
    /// The filters on each interface that 0.8.0 has. Those of a killed process never expire.
    interface_filters: InstanceTables,
    /// Port of the messages of direct server return, which pass.
    dsr_port: u16,
    /// `None` until they are known. The tables of the previous process go on meanwhile.
    rules: Option<FilterRules>,
    /// Time at which the first address of the current table expires.
    expires_at: Instant,
    /// The kernel was asked to add the chain for resets to that table.
    has_tried_resets: bool,
    /// Why the kernel does not have the rules.
    error: Option<String>,
    report_tx: watch::Sender<PortFilterReport>,
}

impl PortFilter {
    /// Creates the filter of `instance`. It asks the kernel nothing yet.
    #[must_use]
    pub fn new(instance: &str, dsr_port: u16, report_tx: watch::Sender<PortFilterReport>) -> Self {
        let pairs = TablePairs::new(
            "port filter",
            TableKind::PortFilterA,
            TableKind::PortFilterB,
            instance,
        );
        Self {
            pairs,
            interface_filters: InstanceTables::new(TableKind::InterfaceFilter, instance.to_owned()),
            dsr_port,
            rules: None,
            expires_at: Instant::now(),
            has_tried_resets: false,
            error: None,
            report_tx,
        }
    }

    /// Takes over the tables that a previous process has left in the network namespace of this thread. Call it first.
    pub fn inherit(&mut self) {
        if let Err(error) = self.pairs.inherit() {
            tracing::debug!(%error, "cannot list the port filters of the previous process");
        }
    }

    /// Returns the rules that were set last.
    #[must_use]
    pub const fn rules(&self) -> Option<&FilterRules> {
        self.rules.as_ref()
    }

    /// Has the kernel follow `rules`. If it refuses, [`Self::maintain`] tries again.
    pub fn set_rules(&mut self, rules: FilterRules, timeout: Duration) {
        let before = self.rules.take();
        if before.as_ref() != Some(&rules) {
            self.apply(before.as_ref(), &rules, timeout);
        }
        if before.is_none() {
            self.remove_interface_filters();
        }
        self.rules = Some(rules);
    }

    /// Repairs and renews the table, and reports what it has dropped. Call it every second.
    pub fn maintain(&mut self, has_addresses: bool, timeout: Duration) {
        let Some(rules) = self.rules.take() else {
            if let Err(error) = self.renew_inherited(has_addresses, timeout) {
                tracing::debug!(%error, "failed to renew the port filter of the previous process, retrying");
            }
            return;
        };
        self.pairs.verify(TABLE_SUFFIX);
        if self.expires_at < Instant::now() + timeout {
            self.renew(&rules, lifetime(timeout));
        }
        if self.current().is_none() {
            self.apply(None, &rules, timeout);
        }
        let dropped = self.current().map(|table| report::read_counters(table, &rules));
        let report =
            PortFilterReport { error: self.error.clone(), dropped: dropped.unwrap_or_default() };
        send_if_changed(&self.report_tx, report);
        self.rules = Some(rules);
    }

    /// Lets the table last for `timeout` if it has anything to filter while no process runs, and removes it otherwise. Source ranges
    /// always count: routes and direct server return may outlast the process.
    pub fn shut_down(mut self, has_addresses: bool, timeout: Duration) {
        if let Some(rules) = self.rules.take() {
            return self.renew(&rules, timeout);
        }
        if has_addresses {
            return;
        }
        self.remove_interface_filters();
        let has_ranges = |table: &NftablesTable| {
            RESTRICTED_SETS.iter().any(|set| table.has_elements(set).unwrap_or(false))
        };
        if !self.pairs.outdated().iter().any(has_ranges) {
            self.pairs.remove_all(TABLE_SUFFIX);
        }
    }

    fn current(&self) -> Option<&NftablesTable> {
        self.pairs.current(TABLE_SUFFIX, TableFamily::Inet)
    }

    /// Changes the current table, which has the rules `before`, or installs a new one.
    fn apply(&mut self, before: Option<&FilterRules>, rules: &FilterRules, timeout: Duration) {
        if rules.is_empty() || !kernel_features::has_port_filter() {
            self.error = None;
            return self.pairs.remove_all(TABLE_SUFFIX);
        }
        let mut is_changed = false;
        // The timeout shrinks with the number of addresses, so new ones may expire before the others.
        self.expires_at = self.expires_at.min(Instant::now() + lifetime(timeout));
        if let (Some(table), Some(before)) = (self.current(), before) {
            let steps = changes::steps(table.name(), before, rules, lifetime(timeout));
            is_changed = Batch::packed(steps).all(|batch| table.change(&batch).is_ok());
        }
        if !is_changed && let Err(error) = self.install(rules, lifetime(timeout)) {
            if self.error.replace(error.to_string()).is_none() {
                tracing::error!(%error, "failed to install the port filter, retrying");
            }
            return;
        }
        self.error = None;
        if rules.needs_resets() && !self.has_tried_resets {
            self.add_resets();
        }
    }

    /// Fills a new table while the former one still filters.
    fn install(&mut self, rules: &FilterRules, lifetime: Duration) -> io::Result<()> {
        let spare = self.pairs.spare(TABLE_SUFFIX, TableFamily::Inet)?;
        let (name, empty) = (spare.name().clone(), FilterRules::default());
        let has_counters = kernel_features::has(KernelFeature::DropCounters);
        self.expires_at = Instant::now() + lifetime;
        self.has_tried_resets = false;
        self.pairs.install(spare, || {
            let create = std::iter::once(table::create_batch(&name, self.dsr_port, has_counters));
            Batch::packed(create.chain(changes::steps(&name, &empty, rules, lifetime)))
        })?;
        self.pairs.remove_outdated(TABLE_SUFFIX, TableFamily::Inet);
        Ok(())
    }

    fn add_resets(&mut self) {
        self.has_tried_resets = true;
        let Some(table) = self.current() else { return };
        let has_counters = kernel_features::has(KernelFeature::DropCounters);
        if let Err(error) = table.change(&table::resets_batch(table.name(), has_counters)) {
            let error = io::Error::from(error);
            tracing::info!(%error, "the kernel cannot reset the clients of a family without source ranges, dropping their packets");
        }
    }

    /// Lets all addresses of the current table last for `lifetime`. If that fails, the table is installed anew.
    fn renew(&mut self, rules: &FilterRules, lifetime: Duration) {
        let Some(table) = self.current() else { return };
        let expires_at = Instant::now() + lifetime;
        let steps = changes::renewals(table.name(), rules, lifetime);
        let result = Batch::packed(steps).try_for_each(|batch| table.change(&batch));
        match result {
            Ok(()) => self.expires_at = expires_at,
            Err(error) => {
                tracing::warn!(error = %io::Error::from(error), "failed to renew the port filter");
                self.pairs.retire(TABLE_SUFFIX, TableFamily::Inet);
            }
        }
    }

    /// Keeps the tables of the previous process from expiring, since its addresses and routes may be kept without the API server.
    fn renew_inherited(&mut self, has_addresses: bool, timeout: Duration) -> io::Result<()> {
        for table in self.pairs.outdated() {
            renew_sets(table, RESTRICTED_SETS, timeout)?;
        }
        if has_addresses {
            let on_interfaces = self.interface_filters.find(TableFamily::Netdev)?;
            for table in self.pairs.outdated().iter().chain(&on_interfaces) {
                renew_sets(table, GUARDED_SETS, timeout)?;
            }
        }
        Ok(())
    }

    /// The socket stays open, because closing it would hold up the first takeover.
    fn remove_interface_filters(&mut self) {
        for table in self.interface_filters.find(TableFamily::Netdev).unwrap_or_default() {
            if let Err(error) = table.remove_by_name().map_err(io::Error::from) {
                tracing::warn!(table = %table.name(), %error, "failed to remove the port filter of a previous process");
            }
        }
    }
}

/// Returns the lifetime of addresses that must not expire within `timeout` at any time. They are renewed when a third of it is over.
fn lifetime(timeout: Duration) -> Duration {
    timeout + timeout / 2
}

fn renew_sets(table: &NftablesTable, sets: [&str; 2], timeout: Duration) -> io::Result<()> {
    for set in sets {
        table.renew_set_if_expiring(set, timeout, lifetime(timeout))?;
    }
    Ok(())
}
