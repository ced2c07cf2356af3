//! Installs the tables that forward established connections to former owners of a VIP, and reads their counters.
//!
//! ```text
//!   hello thread --rules--> tables (nftables thread, before any address is added) --counters--> hello thread
//!                     `---> count of open connections (conntrack) -----------------------> hello thread
//! ```
//!
//! Tables stay when the process ends, so that a restart breaks no connection. Their elements expire.

mod connections;
pub(crate) mod ipvs;

use crate::context::RingChannels;
use crate::net::netfilter::NetfilterError;
use crate::net::nftables::{InstanceTables, NftablesTable};
use announcer_core::forwarding::rules::ForwardingRules;
use announcer_core::forwarding::table::{self, FORMER_SET, NEXT_HOPS_SET, RECEIVED_COUNTER};
use announcer_core::forwarding::{MAX_SILENCE, TableState};
use announcer_core::model::forwarding_advert::next_hop_name;
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::TableKind;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::clock::{Clock, sleep_until};
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::address::{Family, Vip};
use types::state_machine::Time;

/// Interval at which tables are installed anew.
const RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// Lifetime of a table: it has to work for as long as other nodes rely on it after the end of this process.
const TABLE_LIFETIME: Duration = MAX_SILENCE.saturating_add(RENEW_INTERVAL);
/// Interval at which counters are read: short enough to notice within half a second that the network drops the packets.
const COUNTER_INTERVAL: Duration = Duration::from_millis(80);

const FAMILIES: [Family; 2] = [Family::V4, Family::V6];
const TABLE_KINDS: [TableKind; 2] = [TableKind::ForwardingA, TableKind::ForwardingB];

/// Rules of all interfaces for which they are known.
pub type RulesByInterface = BTreeMap<InterfaceName, Arc<ForwardingRules>>;

/// The hello thread's ends of the channels.
#[derive(Debug)]
pub struct ForwarderChannels {
    /// Rules that the process before this one has left in the kernel.
    pub(crate) inherited: BTreeMap<InterfaceName, ForwardingRules>,
    pub(crate) rules_tx: watch::Sender<RulesByInterface>,
    /// Notifies of all changes but those of [`TableState::counted_at`].
    pub(crate) tables_rx: watch::Receiver<BTreeMap<InterfaceName, TableState>>,
    pub(crate) connections_rx: watch::Receiver<Arc<BTreeMap<Vip, u32>>>,
    pub(crate) rings: RingChannels,
}

/// Metrics of forwarding.
#[derive(Debug, Clone, Default)]
pub struct ForwardingMetrics {
    packets: Counter,
    connections: Gauge,
}

impl ForwardingMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "forwarded_packets",
            "TCP segments of connections that this node does not know, forwarded to a node that may",
            metrics.packets.clone(),
        );
        registry.register(
            "kept_connections",
            "Open connections that this node still serves as the former owner of their VIP",
            metrics.connections.clone(),
        );
        metrics
    }
}

/// A table in the kernel.
#[derive(Debug)]
struct Table {
    kernel: NftablesTable,
    family: Family,
    /// Counters as they were read last.
    counters: BTreeMap<String, u64>,
}

/// The tables of one interface.
#[derive(Debug, Default)]
struct InterfaceTables {
    /// `None` for tables of the process before this one.
    rules: Option<Arc<ForwardingRules>>,
    /// The oldest first.
    tables: Vec<Table>,
    /// Time at which they are installed anew, or removed if nobody wants them.
    renew_at: Time,
    state: TableState,
}

/// Owner of all forwarding tables of this instance.
#[derive(Debug)]
pub struct ForwardingTables {
    /// One for each of [`TABLE_KINDS`].
    kinds: [InstanceTables; 2],
    clock: Clock,
    metrics: ForwardingMetrics,
    interfaces: BTreeMap<InterfaceName, InterfaceTables>,
    count_at: Time,
    rules_rx: watch::Receiver<RulesByInterface>,
    tables_tx: watch::Sender<BTreeMap<InterfaceName, TableState>>,
    _connection_counter: AbortOnDrop<()>,
}

impl ForwardingTables {
    /// Takes over the tables of the process before this one. Unless forwarding `is_enabled`, removes them and returns
    /// `None`.
    pub fn start(
        instance: &str,
        is_enabled: bool,
        clock: Clock,
        metrics: ForwardingMetrics,
        rings: RingChannels,
    ) -> Option<(Self, ForwarderChannels)> {
        let mut kinds = TABLE_KINDS.map(|kind| InstanceTables::new(kind, instance.to_owned()));
        let found = match find_tables(&mut kinds) {
            Ok(found) => found,
            Err(error) if is_enabled => {
                tracing::warn!(%error, "cannot use nftables, connections end when their VIP moves");
                return None;
            }
            Err(_) => return None,
        };
        if !is_enabled {
            found.iter().for_each(Table::remove);
            return None;
        }
        let (mut inherited, mut interfaces) = (BTreeMap::new(), BTreeMap::new());
        for table in found {
            let interface = InterfaceName(table.kernel.name().interface().to_owned());
            if let Err(error) = table.read_rules(inherited.entry(interface.clone()).or_default()) {
                tracing::warn!(table = %table.kernel.name(), %error, "cannot read the nftables table of the previous process, its connections may end");
            }
            let on_interface: &mut InterfaceTables = interfaces.entry(interface).or_default();
            on_interface.renew_at = clock.now() + TABLE_LIFETIME;
            on_interface.tables.push(table);
        }
        let (rules_tx, rules_rx) = watch::channel(BTreeMap::new());
        let (tables_tx, tables_rx) = watch::channel(BTreeMap::new());
        let (connections_tx, connections_rx) = watch::channel(Arc::default());
        let counter = connections::run_connection_counter(
            rules_rx.clone(),
            connections_tx,
            clock,
            metrics.connections.clone(),
        );
        let tables = Self {
            kinds,
            clock,
            metrics,
            interfaces,
            count_at: Time::START,
            rules_rx,
            tables_tx,
            _connection_counter: AbortOnDrop::spawn("connection counter", counter),
        };
        Some((tables, ForwarderChannels { inherited, rules_tx, tables_rx, connections_rx, rings }))
    }

    /// Returns a receiver of the rules.
    pub(crate) fn subscribe(&self) -> watch::Receiver<RulesByInterface> {
        self.rules_rx.clone()
    }

    /// Keeps the tables up to date; never ends, and may be cancelled.
    pub(crate) async fn run(&mut self) {
        loop {
            let has_tables = self.interfaces.values().any(|interface| !interface.tables.is_empty());
            tokio::select! {
                Ok(()) = self.rules_rx.changed() => {}
                () = sleep_until(has_tables.then(|| self.clock.instant(self.count_at))) => self.read_counters(),
            }
            self.sync();
        }
    }

    /// Installs the latest rules.
    pub(crate) fn sync(&mut self) {
        let wanted = self.rules_rx.borrow_and_update().clone();
        for name in wanted.keys() {
            self.interfaces.entry(name.clone()).or_default();
        }
        for (name, interface) in &mut self.interfaces {
            let now = self.clock.now();
            let is_due = now >= interface.renew_at && !interface.tables.is_empty();
            let rules = wanted.get(name);
            if !is_due && rules == interface.rules.as_ref() {
                continue;
            }
            self.metrics.packets.inc_by(interface.read_counters(self.clock));
            interface.rules = rules.cloned();
            interface.renew_at = now + RENEW_INTERVAL;
            let installed = interface.replace(&mut self.kinds, name);
            interface.state.error = installed.err().map(|error| error.to_string());
            interface.state.installed_at = self.clock.now();
        }
        self.publish();
    }

    fn read_counters(&mut self) {
        self.count_at = self.clock.now() + COUNTER_INTERVAL;
        for interface in self.interfaces.values_mut() {
            self.metrics.packets.inc_by(interface.read_counters(self.clock));
        }
    }

    fn publish(&self) {
        self.tables_tx.send_if_modified(|published| {
            let mut has_changed = false;
            for (name, interface) in
                self.interfaces.iter().filter(|(_, tables)| tables.rules.is_some())
            {
                let known = published.entry(name.clone()).or_default();
                known.counted_at = interface.state.counted_at;
                has_changed |= *known != interface.state;
                known.clone_from(&interface.state);
            }
            has_changed
        });
    }
}

impl InterfaceTables {
    /// Installs new tables, then removes the old ones. In one transaction, a packet could pass the new chain before it has
    /// rules, and the old one after it has lost them.
    fn replace(
        &mut self,
        kinds: &mut [InstanceTables; 2],
        interface: &InterfaceName,
    ) -> io::Result<()> {
        let rules = self.rules.clone().unwrap_or_default();
        for family in FAMILIES {
            let mut current = None;
            if rules.has_family(family) {
                let [a, b] = kinds.each_mut().map(|kind| kind.table(family.into(), &interface.0));
                let (a, b) = (a?, b?);
                let newest = self.tables.iter().rfind(|table| table.family == family);
                let mut kernel =
                    if newest.is_some_and(|table| table.kernel.name() == a.name()) { b } else { a };
                let name = kernel.name().clone();
                let batches =
                    table::install_batches(&name, family, &rules, TABLE_LIFETIME, is_tcp_loose());
                // Another program may flush the ruleset between two batches, and an error ends all kept connections.
                let installed =
                    kernel.install(batches.clone()).or_else(|_| kernel.install(batches));
                // After an error a part of it may be there.
                self.tables.retain(|table| table.family != family || *table.kernel.name() != name);
                self.tables.push(Table { kernel, family, counters: BTreeMap::new() });
                installed?;
                current = Some(name);
            }
            let is_old = |table: &mut Table| {
                table.family == family && Some(table.kernel.name()) != current.as_ref()
            };
            self.tables.extract_if(.., is_old).for_each(|table| table.remove());
        }
        self.state.buckets = rules.buckets;
        self.state.sent.retain(|ip, _| rules.next_hops.contains_key(ip));
        Ok(())
    }

    /// Updates the state from the counters. Returns the number of packets that were forwarded since the last time.
    fn read_counters(&mut self, clock: Clock) -> u64 {
        let Some(rules) = self.rules.as_ref().filter(|_| self.state.error.is_none()) else {
            return 0;
        };
        let started_at = clock.now();
        let mut forwarded = 0_u64;
        for table in &mut self.tables {
            let counters = table.kernel.read_counters().unwrap_or_default();
            if counters.is_empty() {
                tracing::debug!(table = %table.kernel.name(), "nftables table is gone, reinstalling it");
                self.renew_at = Time::START;
                return forwarded;
            }
            let increase = |name: &str| {
                let [now, before] = [&counters, &table.counters]
                    .map(|counts| counts.get(name).copied().unwrap_or(0));
                now.saturating_sub(before)
            };
            if increase(RECEIVED_COUNTER) > 0 {
                self.state.received_at.insert(table.family, clock.now());
            }
            for next_hop in rules.next_hops.keys() {
                let count = increase(&next_hop_name(*next_hop));
                let sent = self.state.sent.entry(*next_hop).or_default();
                *sent = sent.saturating_add(count);
                forwarded = forwarded.saturating_add(count);
            }
            table.counters = counters;
        }
        self.state.counted_at = Some(started_at);
        forwarded
    }
}

impl Table {
    fn remove(&self) {
        if let Err(error) = self.kernel.remove_by_name().map_err(io::Error::from) {
            tracing::warn!(table = %self.kernel.name(), %error, "failed to remove nftables table, its entries expire by themselves");
        }
    }

    /// Adds the next hops and the former VIPs in this table to `rules`.
    fn read_rules(&self, rules: &mut ForwardingRules) -> Result<(), NetfilterError> {
        let vips = |addresses: Vec<IpAddr>| addresses.into_iter().flat_map(Vip::new);
        rules.former.extend(
            vips(self.kernel.read_set_addresses(FORMER_SET)?).map(|vip| (vip, Time::START)),
        );
        for next_hop in self.kernel.read_set_addresses(NEXT_HOPS_SET)? {
            let forwarded = rules.next_hops.entry(next_hop).or_default();
            forwarded.extend(vips(self.kernel.read_set_addresses(&next_hop_name(next_hop))?));
        }
        Ok(())
    }
}

/// Returns whether conntrack picks up connections whose beginning it has not seen, as it does by default.
fn is_tcp_loose() -> bool {
    !std::fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_tcp_loose")
        .is_ok_and(|value| value.trim() == "0")
}

fn find_tables(kinds: &mut [InstanceTables; 2]) -> io::Result<Vec<Table>> {
    let mut found = Vec::new();
    for family in FAMILIES {
        for kind in &mut *kinds {
            let tables = kind.find(family.into())?.into_iter();
            found.extend(tables.map(|kernel| Table { kernel, family, counters: BTreeMap::new() }));
        }
    }
    Ok(found)
}
