//! Keeps the steering tables in the kernel, and reads their counters.

use crate::kernel_features;
use crate::net::nftables::pairs::TablePairs;
use crate::net::nftables::{NftablesTable, is_bridge};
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
/// The rules that the kernel has taken, or its error.
pub(super) type InstallResult = Result<Arc<SteeringRules>, String>;
/// Results by interface.
pub(super) type InstallResults = BTreeMap<InterfaceName, InstallResult>;

/// Metrics of direct server return.
#[derive(Debug, Default)]
pub struct DsrMetrics {
    packets: MetricFamily<NodeLabel, Counter>,
    /// The nodes that have a series.
    nodes: BTreeSet<NodeName>,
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
    pub fn count_packets(&mut self, node: &NodeName, count: u64) {
        self.packets.get_or_create(&NodeLabel { to_node: node.0.clone() }).inc_by(count);
        self.nodes.insert(node.clone());
    }

    /// Removes the series of all nodes but `nodes`.
    pub fn retain_nodes(&mut self, nodes: &BTreeSet<NodeName>) {
        for gone in self.nodes.extract_if(.., |node| !nodes.contains(node)) {
            self.packets.remove(&NodeLabel { to_node: gone.0 });
        }
    }
}

/// A table that this process has installed.
struct Installed {
    table: SteeringTable,
    contents: TableContents,
    /// Counters as they were read last.
    counters: BTreeMap<String, u64>,
}

/// The tables of one interface.
#[derive(Default)]
struct InterfaceTables {
    rules: Option<Arc<SteeringRules>>,
    installed: BTreeMap<TableFamily, Installed>,
    renew_at: Option<Instant>,
    result: Option<InstallResult>,
}

/// Owner of all steering tables of this instance.
pub(super) struct SteeringTables {
    pairs: TablePairs,
    node: NodeName,
    message_port: u16,
    metrics: DsrMetrics,
    interfaces: BTreeMap<InterfaceName, InterfaceTables>,
}

impl SteeringTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(sender: Sender, message_port: u16, metrics: DsrMetrics) -> Self {
        let mut pairs = TablePairs::new(
            "direct server return",
            TableKind::SteeringA,
            TableKind::SteeringB,
            &sender.instance,
        );
        if let Err(error) = pairs.inherit() {
            tracing::debug!(%error, "cannot list the DSR tables of the previous process");
        }
        pairs.close_unused_sockets();
        let mut interfaces = BTreeMap::new();
        for table in pairs.outdated() {
            let name = InterfaceName(table.name().interface().to_owned());
            interfaces.insert(name, InterfaceTables::default());
        }
        Self { pairs, node: sender.node, message_port, metrics, interfaces }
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
        for (unused, _) in self.interfaces.extract_if(.., |name, _| !wanted.contains_key(name)) {
            self.pairs.remove_all(&unused.0);
        }
        for (name, rules) in wanted {
            let Some(rules) = rules else { continue };
            let mut tables = self.interfaces.remove(name).unwrap_or_default();
            let has_changed =
                tables.rules.as_ref() != Some(rules) && !matches!(tables.result, Some(Err(_)));
            if has_changed || is_check_due {
                self.read_counters(name, &mut tables);
            }
            if is_check_due && !self.pairs.verify(&name.0) {
                tables.renew_at = None;
            }
            if has_changed || tables.renew_at.is_none_or(|at| Instant::now() >= at) {
                self.apply(name, &mut tables, rules);
            }
            self.interfaces.insert(name.clone(), tables);
        }
        // Without any interface no further check is due.
        if is_check_due || wanted.is_empty() {
            self.forget_nodes_without_share();
        }
    }

    /// Nodes come and go with autoscaling, so their series must not stay.
    fn forget_nodes_without_share(&mut self) {
        let mut nodes = BTreeSet::new();
        for rules in self.interfaces.values().filter_map(|tables| tables.rules.as_ref()) {
            nodes.insert(self.node.clone());
            nodes.extend(rules.nodes_by_counter().into_values());
        }
        self.metrics.retain_nodes(&nodes);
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
            tables.installed.clear();
            self.pairs.remove_all(&name.0);
        }
        tables.rules = Some(Arc::clone(rules));
        tables.result = Some(result);
        tables.renew_at = Some(Instant::now() + RENEW_INTERVAL);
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
            self.install_family(name, family, tables, rules)?;
        }
        for family in TableKind::SteeringA.families() {
            self.pairs.remove_outdated(&name.0, *family);
        }
        Ok(())
    }

    /// Changes one table in place if that is possible, and replaces it otherwise. `family` is `None` for the table of the device.
    fn install_family(
        &mut self,
        name: &InterfaceName,
        family: Option<Family>,
        tables: &mut InterfaceTables,
        rules: &SteeringRules,
    ) -> io::Result<()> {
        let table_family = family.map_or(TableFamily::Netdev, TableFamily::from);
        let spare = self.pairs.spare(&name.0, table_family)?;
        let table = SteeringTable {
            name: spare.name().clone(),
            family,
            interface_index: rules.interface_index,
            is_bridge: is_bridge(&name.0),
            message_port: self.message_port,
            seed: rules.seed,
        };
        let contents = table.contents(rules);
        // The table of the device is needed even if it steers nothing: it drops probes.
        if family.is_some() && contents.is_empty() {
            tables.installed.remove(&table_family);
            self.pairs.retire(&name.0, table_family);
            return Ok(());
        }
        if let Some(installed) = tables.installed.get_mut(&table_family)
            && let Some(kernel) = self.pairs.current(&name.0, table_family)
            && installed.has_settings_of(&table)
            && installed.change(kernel, &contents)
        {
            return Ok(());
        }
        let empty = TableContents::default();
        self.pairs.install(spare, || {
            let with_contents = table.change_batches(&empty, &contents, TABLE_LIFETIME);
            table.create_batches().into_iter().chain(with_contents)
        })?;
        let installed = Installed { table, contents, counters: BTreeMap::new() };
        tables.installed.insert(table_family, installed);
        Ok(())
    }

    fn read_counters(&mut self, interface: &InterfaceName, tables: &mut InterfaceTables) {
        let mut nodes =
            tables.rules.as_ref().map(|rules| rules.nodes_by_counter()).unwrap_or_default();
        nodes.insert(HERE_COUNTER.to_owned(), self.node.clone());
        for (family, installed) in &mut tables.installed {
            let Some(kernel) = self.pairs.current(&interface.0, *family) else { continue };
            let Ok(counters) = kernel.read_counters() else { continue };
            for (name, node) in &nodes {
                let now = counters.get(name).copied().unwrap_or(0);
                let before = installed.counters.get(name).copied().unwrap_or(0);
                self.metrics.count_packets(node, now.saturating_sub(before));
            }
            installed.counters = counters;
        }
    }
}

impl Installed {
    /// Returns whether `other` differs from this table in nothing but its name.
    fn has_settings_of(&self, other: &SteeringTable) -> bool {
        self.table == SteeringTable { name: self.table.name.clone(), ..*other }
    }

    /// Returns false if the table has to be installed anew.
    fn change(&mut self, kernel: &NftablesTable, contents: &TableContents) -> bool {
        for batch in self.table.change_batches(&self.contents, contents, TABLE_LIFETIME) {
            if let Err(error) = kernel.change(&batch) {
                tracing::info!(table = %self.table.name, %error, "failed to change nftables table, reinstalling it");
                return false;
            }
        }
        self.contents = contents.clone();
        let names = contents.counter_names();
        self.counters.retain(|name, _| names.contains(name));
        true
    }
}
