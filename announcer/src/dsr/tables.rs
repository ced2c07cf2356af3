//! Keeps the steering tables in the kernel, and reads their counters.

use crate::net::nftables::is_bridge;
use crate::table_keeper::{OnRefusal, TableKeeper, TableRules};
use announcer_core::dsr::table::{HERE_COUNTER, SteeringRules, SteeringTable, TableContents};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::hello::Sender;
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family as MetricFamily;
use prometheus_client::registry::Registry;
use shared::clock::sleep_until;
use shared::tasks::send_if_changed;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::kubernetes::NodeName;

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

/// The rules of one interface, divided among its tables.
#[derive(Clone, PartialEq)]
struct InterfaceRules {
    rules: Arc<SteeringRules>,
    contents: BTreeMap<TableFamily, TableContents>,
    is_bridge: bool,
    message_port: u16,
}

impl InterfaceRules {
    fn new(interface: &InterfaceName, rules: Arc<SteeringRules>, message_port: u16) -> Self {
        let is_bridge = is_bridge(&interface.0);
        let mut contents = BTreeMap::new();
        for family in TableKind::SteeringA.families() {
            let part = TableContents::new(&rules, family.address_family(), is_bridge);
            // The table of the device is needed even if it steers nothing: it drops probes.
            if *family == TableFamily::Netdev || !part.is_empty() {
                contents.insert(*family, part);
            }
        }
        Self { rules, contents, is_bridge, message_port }
    }

    fn table(&self, name: &TableName, family: TableFamily) -> SteeringTable {
        SteeringTable {
            name: name.clone(),
            family: family.address_family(),
            interface_index: self.rules.interface_index,
            is_bridge: self.is_bridge,
            message_port: self.message_port,
            seed: self.rules.seed,
        }
    }
}

impl TableRules for InterfaceRules {
    const FEATURE: &str = "direct server return";
    const WITHOUT_TABLE: &str = "Services with direct server return are served by their owners";
    const KINDS: [TableKind; 2] = [TableKind::SteeringA, TableKind::SteeringB];
    // The tables work only together, and a refusal itself changes the rules.
    const ON_REFUSAL: OnRefusal = OnRefusal::RemoveAllAndWait;
    const KERNEL_FEATURES: &[KernelFeature] =
        &[KernelFeature::Steering, KernelFeature::Duplication];

    fn needs_table(&self, family: TableFamily) -> bool {
        self.contents.contains_key(&family)
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(TABLE_LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let (table, empty) = (self.table(name, family), TableContents::default());
        let contents = self.contents.get(&family).unwrap_or(&empty);
        let filling = table.change_batches(&empty, contents, TABLE_LIFETIME);
        table.create_batches().into_iter().chain(filling).collect()
    }

    fn change_batches(
        &self,
        before: &Self,
        name: &TableName,
        family: TableFamily,
    ) -> Option<Vec<Batch>> {
        let table = self.table(name, family);
        if table != before.table(name, family) {
            return None;
        }
        let (before, after) = (before.contents.get(&family)?, self.contents.get(&family)?);
        Some(table.change_batches(before, after, TABLE_LIFETIME).collect())
    }

    fn renewal_batches(&self, name: &TableName, family: TableFamily) -> Option<Vec<Batch>> {
        self.change_batches(self, name, family)
    }
}

/// Owner of all steering tables of this instance.
pub(super) struct SteeringTables {
    keeper: TableKeeper<InterfaceRules>,
    node: NodeName,
    message_port: u16,
    metrics: DsrMetrics,
}

impl SteeringTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(sender: Sender, message_port: u16, metrics: DsrMetrics) -> Self {
        let keeper = TableKeeper::with_inherited(&sender.instance);
        Self { keeper, node: sender.node, message_port, metrics }
    }

    /// Returns the interfaces that have tables of the process before this one.
    pub(super) fn inherited_interfaces(&self) -> BTreeSet<InterfaceName> {
        let names = self.keeper.inherited().map(|table| table.name().interface().to_owned());
        names.map(InterfaceName).collect()
    }

    /// Follows the rules until their sender is dropped.
    pub(super) async fn run(
        mut self,
        mut rules_rx: watch::Receiver<WantedRules>,
        results_tx: watch::Sender<InstallResults>,
    ) {
        loop {
            tokio::select! {
                changed = rules_rx.changed() => if changed.is_err() { return },
                () = sleep_until(self.keeper.next_check()) => {}
            }
            let wanted = rules_rx.borrow_and_update().clone();
            self.sync(&wanted);
            let results = wanted.keys().filter_map(|name| Some((name.clone(), self.result(name)?)));
            send_if_changed(&results_tx, results.collect());
        }
    }

    fn rules(&self, interface: &InterfaceName) -> Option<&Arc<SteeringRules>> {
        self.keeper.rules(&interface.0).map(|kept| &kept.rules)
    }

    fn result(&self, interface: &InterfaceName) -> Option<InstallResult> {
        let rules = Arc::clone(self.rules(interface)?);
        Some(self.keeper.error(&interface.0).map_or(Ok(rules), |error| Err(error.to_owned())))
    }

    fn sync(&mut self, wanted: &WantedRules) {
        self.keeper.retain(|name| wanted.keys().any(|interface| interface.0 == name));
        for (name, rules) in wanted {
            if let Some(rules) = rules.as_ref().filter(|rules| self.rules(name) != Some(rules)) {
                // The change may delete counters.
                self.read_counters(name);
                let rules = InterfaceRules::new(name, Arc::clone(rules), self.message_port);
                self.keeper.set(&name.0, &rules);
            }
        }
        let is_check_due = self.keeper.is_check_due();
        if is_check_due {
            self.keeper.verify();
            wanted.keys().for_each(|name| self.read_counters(name));
            self.keeper.repair_and_renew();
        }
        // Without any interface no further check is due.
        if is_check_due || wanted.is_empty() {
            self.forget_nodes_without_share(wanted);
        }
    }

    /// Nodes come and go with autoscaling, so their series must not stay.
    fn forget_nodes_without_share(&mut self, wanted: &WantedRules) {
        let mut nodes = BTreeSet::new();
        for rules in wanted.keys().filter_map(|name| self.rules(name)) {
            nodes.insert(self.node.clone());
            nodes.extend(rules.nodes_by_counter().into_values());
        }
        self.metrics.retain_nodes(&nodes);
    }

    fn read_counters(&mut self, interface: &InterfaceName) {
        let Some(rules) = self.rules(interface) else { return };
        let mut nodes = rules.nodes_by_counter();
        nodes.insert(HERE_COUNTER.to_owned(), self.node.clone());
        for table in self.keeper.tables_mut(&interface.0) {
            let Ok(increases) = table.read_counter_increases() else { continue };
            for (name, node) in &nodes {
                self.metrics.count_packets(node, increases.get(name).copied().unwrap_or(0));
            }
        }
    }
}
