//! Keeps the steering tables in the kernel, and reads their counters.

use crate::kernel_features;
use crate::net::nftables::{InstanceTables, NftablesTable, is_bridge};
use announcer_core::dsr::table::{HERE_COUNTER, SteeringRules, SteeringTable, TableContents};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::hello::Sender;
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::{TableFamily, TableKind};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family as MetricFamily;
use prometheus_client::registry::Registry;
use shared::clock::sleep_until;
use shared::tasks::send_if_changed;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use types::address::Family;
use types::kubernetes::NodeName;

/// Interval at which tables are checked, and counters read.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the lifetime is renewed, and tables that were refused are tried again.
const RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// Lifetime of the tables: they have to outlast a restart that begins just before a renewal.
const TABLE_LIFETIME: Duration = Duration::from_secs(90);

/// Rules by interface; `None` where inherited ones have to stay.
pub(super) type WantedRules = BTreeMap<InterfaceName, Option<Arc<SteeringRules>>>;
/// Those that the kernel has taken, or why it has not.
pub(super) type InstallResult = Result<Arc<SteeringRules>, String>;
/// The same by interface.
pub(super) type InstallResults = BTreeMap<InterfaceName, InstallResult>;

/// Metrics of direct server return.
#[derive(Debug, Clone, Default)]
pub struct DsrMetrics {
    packets: MetricFamily<NodeLabel, Counter>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeLabel {
    to_node: String,
}

impl DsrMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "dsr_packets",
            "Packets to Services with direct server return that this node has received as the owner, by the node that they went to",
            metrics.packets.clone(),
        );
        metrics
    }

    /// Counts packets for `node`.
    pub fn count_packets(&self, node: &NodeName, count: u64) {
        self.packets.get_or_create(&NodeLabel { to_node: node.0.clone() }).inc_by(count);
    }
}

/// A table that this process has installed.
struct Installed {
    table: SteeringTable,
    kernel: NftablesTable,
    contents: TableContents,
    /// Counters as they were read last.
    counters: BTreeMap<String, u64>,
}

/// The tables of one interface.
#[derive(Default)]
struct InterfaceTables {
    rules: Option<Arc<SteeringRules>>,
    installed: BTreeMap<TableFamily, Installed>,
    /// Tables that go as soon as others have taken their place.
    outdated: Vec<NftablesTable>,
    renew_at: Option<Instant>,
    result: Option<InstallResult>,
}

/// Owner of all steering tables of this instance.
pub(super) struct SteeringTables {
    /// A table is filled under one name while that of the other still steers.
    kinds: [InstanceTables; 2],
    node: NodeName,
    message_port: u16,
    metrics: DsrMetrics,
    interfaces: BTreeMap<InterfaceName, InterfaceTables>,
}

impl SteeringTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(sender: Sender, message_port: u16, metrics: DsrMetrics) -> Self {
        let mut interfaces: BTreeMap<_, InterfaceTables> = BTreeMap::new();
        let kinds = [TableKind::SteeringA, TableKind::SteeringB];
        for kind in kinds {
            // With a socket that is closed again if there are none.
            let mut tables = InstanceTables::new(kind, sender.instance.clone());
            for table in kind.families().iter().flat_map(|family| tables.find(*family)).flatten() {
                let name = InterfaceName(table.name().interface().to_owned());
                interfaces.entry(name).or_default().outdated.push(table);
            }
        }
        let kinds = kinds.map(|kind| InstanceTables::new(kind, sender.instance.clone()));
        Self { kinds, node: sender.node, message_port, metrics, interfaces }
    }

    /// Returns the interfaces that have tables.
    pub(super) fn interfaces(&self) -> BTreeSet<InterfaceName> {
        self.interfaces.keys().cloned().collect()
    }

    /// Follows the rules until their sender is dropped.
    pub(super) async fn run(
        mut self,
        mut rules_rx: watch::Receiver<WantedRules>,
        results_tx: watch::Sender<InstallResults>,
    ) {
        let mut check_at = None;
        loop {
            tokio::select! {
                changed = rules_rx.changed() => if changed.is_err() { return },
                () = sleep_until(check_at) => {}
            }
            let is_check_due = check_at.is_none_or(|at| Instant::now() >= at);
            let wanted = rules_rx.borrow_and_update().clone();
            self.sync(&wanted, is_check_due);
            let results = self
                .interfaces
                .iter()
                .filter_map(|(name, one)| Some((name.clone(), one.result.clone()?)));
            send_if_changed(&results_tx, results.collect());
            if is_check_due {
                check_at = (!wanted.is_empty()).then(|| Instant::now() + CHECK_INTERVAL);
            }
        }
    }

    fn sync(&mut self, wanted: &WantedRules, is_check_due: bool) {
        for (_, mut unused) in self.interfaces.extract_if(.., |name, _| !wanted.contains_key(name))
        {
            unused.remove_all();
        }
        for (name, rules) in wanted {
            let Some(rules) = rules else { continue };
            let mut tables = self.interfaces.remove(name).unwrap_or_default();
            let has_changed =
                tables.rules.as_ref() != Some(rules) && !matches!(tables.result, Some(Err(_)));
            if has_changed || is_check_due {
                tables.read_counters(&self.node, &self.metrics);
            }
            if is_check_due {
                tables.forget_damaged();
            }
            if has_changed || tables.renew_at.is_none_or(|at| Instant::now() >= at) {
                self.apply(name, &mut tables, rules);
            }
            self.interfaces.insert(name.clone(), tables);
        }
    }

    /// After a failure the interface has no tables, so that its Services are served by their owners.
    fn apply(
        &mut self,
        name: &InterfaceName,
        tables: &mut InterfaceTables,
        rules: &Arc<SteeringRules>,
    ) {
        let result = self.install(name, tables, rules).map_err(|error| error.to_string());
        let result = result.map(|()| Arc::clone(rules));
        if let Err(error) = &result {
            if tables.result.as_ref() != Some(&result) {
                tracing::warn!(interface = %name, %error, "cannot install the nftables tables for direct server return");
            }
            tables.remove_all();
        }
        tables.rules = Some(Arc::clone(rules));
        (tables.result, tables.renew_at) = (Some(result), Some(Instant::now() + RENEW_INTERVAL));
    }

    fn install(
        &mut self,
        name: &InterfaceName,
        tables: &mut InterfaceTables,
        rules: &SteeringRules,
    ) -> io::Result<()> {
        let needed = [KernelFeature::Steering, KernelFeature::Duplication];
        if let Some(missing) = needed.into_iter().find(|feature| !kernel_features::has(*feature)) {
            return Err(io::Error::other(format!("the kernel lacks {}", missing.name())));
        }
        for family in [None, Some(Family::V4), Some(Family::V6)] {
            let table_family = family.map_or(TableFamily::Netdev, TableFamily::from);
            let [a, b] = self.kinds.each_mut().map(|kind| kind.table(table_family, &name.0));
            let (a, b, before) = (a?, b?, tables.installed.remove(&table_family));
            let mut table = SteeringTable {
                name: before.as_ref().map_or(a.name(), |before| &before.table.name).clone(),
                family,
                interface_index: rules.interface_index,
                is_bridge: is_bridge(&name.0),
                message_port: self.message_port,
                seed: rules.seed,
            };
            let contents = table.contents(rules);
            let is_needed = family.is_none() || !contents.is_empty();
            if let Some(mut before) = before {
                if is_needed && before.table == table && before.change(&contents) {
                    tables.installed.insert(table_family, before);
                    continue;
                }
                tables.outdated.push(before.kernel);
            }
            if is_needed {
                let newest = tables.outdated.iter().rfind(|old| old.family() == table_family);
                let mut kernel =
                    if newest.is_some_and(|old| old.name() == a.name()) { b } else { a };
                tables
                    .outdated
                    .retain(|old| (old.family(), old.name()) != (table_family, kernel.name()));
                table.name = kernel.name().clone();
                let (created, empty) = (table.create_batches(), TableContents::default());
                let batches = || {
                    created.clone().into_iter().chain(table.change_batches(
                        &empty,
                        &contents,
                        TABLE_LIFETIME,
                    ))
                };
                // Another program may flush the ruleset between two batches.
                let result = kernel.install(batches()).or_else(|_| kernel.install(batches()));
                tables.installed.insert(
                    table_family,
                    Installed { table, kernel, contents, counters: BTreeMap::new() },
                );
                result?;
            }
        }
        tables.outdated.drain(..).for_each(|table| remove(&table));
        Ok(())
    }
}

impl Installed {
    /// Returns false if the table has to be installed anew.
    fn change(&mut self, contents: &TableContents) -> bool {
        let result = (self.table.change_batches(&self.contents, contents, TABLE_LIFETIME))
            .try_for_each(|batch| self.kernel.change(&batch));
        self.contents = contents.clone();
        let names = contents.counter_names();
        self.counters.retain(|name, _| names.contains(name));
        result.inspect_err(|error| tracing::info!(table = %self.table.name, %error, "failed to change nftables table, reinstalling it")).is_ok()
    }
}

impl InterfaceTables {
    fn read_counters(&mut self, own: &NodeName, metrics: &DsrMetrics) {
        let mut nodes =
            self.rules.as_ref().map(|rules| rules.nodes_by_counter()).unwrap_or_default();
        nodes.insert(HERE_COUNTER.to_owned(), own.clone());
        for installed in self.installed.values_mut() {
            let Ok(counters) = installed.kernel.read_counters() else { continue };
            for (name, node) in &nodes {
                let [now, before] =
                    [&counters, &installed.counters].map(|all| all.get(name).copied().unwrap_or(0));
                metrics.count_packets(node, now.saturating_sub(before));
            }
            installed.counters = counters;
        }
    }

    fn forget_damaged(&mut self) {
        for (_, damaged) in
            self.installed.extract_if(.., |_, table| !table.kernel.verify("direct server return"))
        {
            self.outdated.push(damaged.kernel);
            self.renew_at = None;
        }
    }

    fn remove_all(&mut self) {
        let installed = std::mem::take(&mut self.installed).into_values().map(|table| table.kernel);
        installed.chain(self.outdated.drain(..)).for_each(|table| remove(&table));
    }
}

fn remove(table: &NftablesTable) {
    if let Err(error) = table.remove_by_name().map_err(io::Error::from) {
        tracing::warn!(table = %table.name(), %error, "failed to remove nftables table, its entries expire by themselves");
    }
}
