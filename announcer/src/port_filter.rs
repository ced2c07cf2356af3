//! Keeps the table of [`announcer_core::port_filter`] in the kernel. It runs on the nftables thread.
//!
//! Dropping the value leaves the table, so that no port is open after a crash. Its addresses expire after those on the interfaces.

pub mod report;

use crate::kernel_features;
use crate::net::nftables::{InstanceTables, NftablesTable};
use crate::port_filter::report::PortFilterReport;
use crate::table_keeper::{TableKeeper, TableRules, renew_sets};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::port_filter::table::{self, GUARDED_SETS, RESTRICTED_SETS, TABLE_SUFFIX};
use announcer_core::port_filter::{FilterRules, changes};
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use shared::tasks::send_if_changed;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// What the table contains, and for how long.
#[derive(Debug, Clone, PartialEq)]
struct FilterTable {
    rules: Arc<FilterRules>,
    /// Port of the messages of direct server return, which pass.
    dsr_port: u16,
    lifetime: Duration,
}

impl TableRules for FilterTable {
    const FEATURE: &str = "port filter";
    const WITHOUT_TABLE: &str = "closed ports of addresses may be open";
    const KINDS: [TableKind; 2] = [TableKind::PortFilterA, TableKind::PortFilterB];
    // Ports would stay open for the rest of a pause.
    const BACKS_OFF: bool = false;

    fn needs_table(&self, _: TableFamily) -> bool {
        !self.rules.is_empty() && kernel_features::has_port_filter()
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(self.lifetime)
    }

    fn install_batches(&self, name: &TableName, _: TableFamily) -> Vec<Batch> {
        let has_counters = kernel_features::has(KernelFeature::DropCounters);
        let create = table::create_batch(name, self.dsr_port, has_counters);
        let empty = FilterRules::default();
        let filling = changes::steps(name, &empty, &self.rules, self.lifetime);
        Batch::packed(std::iter::once(create).chain(filling)).collect()
    }

    fn change_batches(
        &self,
        before: &Self,
        name: &TableName,
        _: TableFamily,
    ) -> Option<Vec<Batch>> {
        let steps = changes::steps(name, &before.rules, &self.rules, self.lifetime);
        Some(Batch::packed(steps).collect())
    }

    fn renewal_batches(&self, name: &TableName, _: TableFamily) -> Option<Vec<Batch>> {
        Some(Batch::packed(changes::renewals(name, &self.rules, self.lifetime)).collect())
    }
}

/// The port filter of this instance. Its methods take the `timeout` after which no address of this node is left without a renewal.
#[derive(Debug)]
pub struct PortFilter {
    /// The tables of the previous process go on until it has rules.
    keeper: TableKeeper<FilterTable>,
    /// The filters on each interface that 0.8.0 has. Those of a killed process never expire.
    interface_filters: InstanceTables,
    dsr_port: u16,
    /// The kernel was asked to add the chain for resets to the current table.
    has_tried_resets: bool,
    report_tx: watch::Sender<PortFilterReport>,
}

impl PortFilter {
    /// Creates the filter of `instance`. It asks the kernel nothing yet.
    #[must_use]
    pub fn new(instance: &str, dsr_port: u16, report_tx: watch::Sender<PortFilterReport>) -> Self {
        Self {
            keeper: TableKeeper::new(instance),
            interface_filters: InstanceTables::new(TableKind::InterfaceFilter, instance.to_owned()),
            dsr_port,
            has_tried_resets: false,
            report_tx,
        }
    }

    /// Takes over the tables that a previous process has left in the network namespace of this thread. Call it first.
    pub fn inherit(&mut self) {
        drop(self.keeper.inherit());
    }

    /// Returns the rules that were set last.
    #[must_use]
    pub fn rules(&self) -> Option<&FilterRules> {
        self.keeper.rules(TABLE_SUFFIX).map(|table| &*table.rules)
    }

    /// Has the kernel follow `rules`. If it refuses, [`Self::maintain`] tries again.
    pub fn set_rules(&mut self, rules: FilterRules, timeout: Duration) {
        let is_first = self.rules().is_none();
        if self.rules() != Some(&rules) {
            let is_new = self.set(Arc::new(rules), timeout);
            self.add_resets_if_needed(is_new);
        }
        if is_first {
            self.remove_interface_filters();
        }
    }

    /// Repairs and renews the table, and reports what it has dropped. Call it every second.
    pub fn maintain(&mut self, has_addresses: bool, timeout: Duration) {
        let Some(rules) = self.keeper.rules(TABLE_SUFFIX).map(|table| Arc::clone(&table.rules))
        else {
            return self.renew_inherited(has_addresses, timeout);
        };
        let mut is_new = self.set(Arc::clone(&rules), timeout);
        is_new |= !self.keeper.check().is_empty();
        self.add_resets_if_needed(is_new);
        let dropped = self.current().map(|table| report::read_counters(table, &rules));
        let error = self.keeper.error(TABLE_SUFFIX).map(str::to_owned);
        let report = PortFilterReport { error, dropped: dropped.unwrap_or_default() };
        send_if_changed(&self.report_tx, report);
    }

    /// Lets the table last for `timeout` if it has anything to filter while no process runs, and removes it otherwise. Source ranges
    /// always count: routes and direct server return may outlast the process.
    pub fn shut_down(mut self, has_addresses: bool, timeout: Duration) {
        if let Some(rules) = self.rules() {
            let Some(table) = self.current() else { return };
            let mut renewals = Batch::packed(changes::renewals(table.name(), rules, timeout));
            if let Err(error) = renewals.try_for_each(|batch| table.change(&batch)) {
                tracing::warn!(error = %io::Error::from(error), "failed to renew the port filter");
            }
            return;
        }
        if has_addresses {
            return;
        }
        self.remove_interface_filters();
        let has_ranges = |table: &NftablesTable| {
            RESTRICTED_SETS.iter().any(|set| table.has_elements(set).unwrap_or(false))
        };
        if !self.keeper.inherited().any(has_ranges) {
            self.keeper.remove(TABLE_SUFFIX);
        }
    }

    fn current(&self) -> Option<&NftablesTable> {
        self.keeper.table(TABLE_SUFFIX, TableFamily::Inet)
    }

    /// Returns whether that has installed a new table.
    fn set(&mut self, rules: Arc<FilterRules>, timeout: Duration) -> bool {
        let table = FilterTable { rules, dsr_port: self.dsr_port, lifetime: lifetime(timeout) };
        self.keeper.set(TABLE_SUFFIX, &table)
    }

    /// The chain has a transaction of its own, because the filter works without it.
    fn add_resets_if_needed(&mut self, is_table_new: bool) {
        self.has_tried_resets &= !is_table_new;
        if self.has_tried_resets || !self.rules().is_some_and(FilterRules::needs_resets) {
            return;
        }
        self.has_tried_resets = true;
        let Some(table) = self.current() else { return };
        let has_counters = kernel_features::has(KernelFeature::DropCounters);
        if let Err(error) = table.change(&table::resets_batch(table.name(), has_counters)) {
            let error = io::Error::from(error);
            tracing::info!(%error, "the kernel cannot reset the clients of a family without source ranges, dropping their packets");
        }
    }

    /// Keeps the tables of the previous process from expiring, since its addresses and routes may be kept without the API server.
    fn renew_inherited(&mut self, has_addresses: bool, timeout: Duration) {
        self.keeper.renew_outdated(RESTRICTED_SETS, lifetime(timeout));
        if has_addresses {
            self.keeper.renew_outdated(GUARDED_SETS, lifetime(timeout));
            for table in self.interface_filters.find(TableFamily::Netdev).unwrap_or_default() {
                renew_sets(&table, GUARDED_SETS, lifetime(timeout));
            }
        }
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
