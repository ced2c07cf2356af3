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
use crate::net::nftables::NftablesTable;
use crate::table_keeper::{CHECK_INTERVAL, TableKeeper, TableRules};
use announcer_core::forwarding::rules::ForwardingRules;
use announcer_core::forwarding::table::{self, FORMER_SET, NEXT_HOPS_SET, RECEIVED_COUNTER};
use announcer_core::forwarding::{MAX_SILENCE, TableState};
use announcer_core::model::forwarding_advert::next_hop_name;
use announcer_core::model::interface::InterfaceName;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use types::address::{Family, Vip};
use types::state_machine::Time;

/// Longest time between two renewals. The keeper renews a table after a third of its lifetime, which is no later.
const RENEW_INTERVAL: Duration = Duration::from_secs(30);
/// Lifetime of a table: it has to work for as long as other nodes rely on it after the end of this process.
const TABLE_LIFETIME: Duration = MAX_SILENCE.saturating_add(RENEW_INTERVAL);
/// Interval at which counters are read: short enough to notice within half a second that the network drops the packets.
const COUNTER_INTERVAL: Duration = Duration::from_millis(80);
/// The same at rest. With BGP the tables are always there, and seldom forward anything.
const IDLE_COUNTER_INTERVAL: Duration = CHECK_INTERVAL;
/// Time without a change of rules or counters after which the tables are at rest.
const ACTIVE_TIME: Duration = Duration::from_secs(5);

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

impl TableRules for Arc<ForwardingRules> {
    const FEATURE: &str = "forwarding";
    const WITHOUT_TABLE: &str = "connections end when their VIP moves";
    const KINDS: [TableKind; 2] = [TableKind::ForwardingA, TableKind::ForwardingB];

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.has_family(family))
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(TABLE_LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let batches =
            |family| table::install_batches(name, family, self, TABLE_LIFETIME, is_tcp_loose());
        family.address_family().map(batches).unwrap_or_default()
    }
}

/// Owner of all forwarding tables of this instance.
#[derive(Debug)]
pub struct ForwardingTables {
    keeper: TableKeeper<Arc<ForwardingRules>>,
    clock: Clock,
    metrics: ForwardingMetrics,
    /// The interfaces that have rules.
    states: BTreeMap<InterfaceName, TableState>,
    /// Time at which the inherited tables that nobody wants are removed.
    inherited_until: Time,
    counted_at: Time,
    /// Last change of the rules or of a counter.
    changed_at: Time,
    rules_rx: watch::Receiver<RulesByInterface>,
    tables_tx: watch::Sender<BTreeMap<InterfaceName, TableState>>,
    keeps_connections_tx: watch::Sender<bool>,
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
        let mut keeper = TableKeeper::new(instance);
        if let Err(error) = keeper.inherit() {
            if is_enabled {
                tracing::warn!(%error, "cannot use nftables, connections end when their VIP moves");
            }
            return None;
        }
        if !is_enabled {
            keeper.retain(|_| false);
            return None;
        }
        let mut inherited = BTreeMap::new();
        for table in keeper.inherited() {
            let name = InterfaceName(table.name().interface().to_owned());
            if let Err(error) = read_rules(table, inherited.entry(name).or_default()) {
                tracing::warn!(table = %table.name(), %error, "cannot read the nftables table of the previous process, its connections may end");
            }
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
            keeper,
            clock,
            metrics,
            states: BTreeMap::new(),
            inherited_until: clock.now() + TABLE_LIFETIME,
            counted_at: Time::START,
            changed_at: Time::START,
            rules_rx,
            tables_tx,
            keeps_connections_tx: rings.keeps_connections.clone(),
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
            let count_at = self.clock.instant(self.count_at());
            let needs_checks =
                self.keeper.next_check().is_some() || self.keeper.inherited().next().is_some();
            tokio::select! {
                Ok(()) = self.rules_rx.changed() => {}
                () = sleep_until(needs_checks.then_some(count_at)) => self.check(),
            }
            self.sync();
        }
    }

    /// Installs the latest rules.
    pub(crate) fn sync(&mut self) {
        let wanted = self.rules_rx.borrow_and_update().clone();
        let keeps_connections =
            wanted.values().any(|rules| !rules.former.is_empty() || !rules.steered_here.is_empty());
        send_if_changed(&self.keeps_connections_tx, keeps_connections);
        for (name, rules) in &wanted {
            if self.keeper.rules(&name.0) != Some(rules) {
                self.read_counters();
                self.changed_at = self.clock.now();
                self.keeper.set(&name.0, rules);
                self.note_installation(name);
            }
        }
        let is_wanted = |name: &str| wanted.keys().any(|interface| interface.0 == name);
        for (unused, _) in self.states.extract_if(.., |name, _| !is_wanted(&name.0)) {
            self.keeper.remove(&unused.0);
        }
        if self.clock.now() >= self.inherited_until {
            self.keeper.retain(is_wanted);
        }
        self.publish();
    }

    fn count_at(&self) -> Time {
        let is_active = self.counted_at < self.changed_at + ACTIVE_TIME;
        self.counted_at + if is_active { COUNTER_INTERVAL } else { IDLE_COUNTER_INTERVAL }
    }

    fn check(&mut self) {
        self.read_counters();
        for name in self.keeper.repair_and_renew().into_keys() {
            self.note_installation(&InterfaceName(name));
        }
    }

    fn note_installation(&mut self, interface: &InterfaceName) {
        let state = self.states.entry(interface.clone()).or_default();
        state.installed_at = self.clock.now();
        if let Some(rules) = self.keeper.rules(&interface.0)
            && self.keeper.error(&interface.0).is_none()
        {
            state.buckets = rules.buckets;
            state.sent.retain(|ip, _| rules.next_hops.contains_key(ip));
        }
    }

    fn read_counters(&mut self) {
        self.counted_at = self.clock.now();
        // A flushed table keeps its counters, but they stand still. Other nodes would conclude that the network drops their packets,
        // so the tables are verified at every reading.
        self.keeper.verify();
        for (name, state) in &mut self.states {
            let Some(rules) = self.keeper.rules(&name.0).cloned() else { continue };
            let mut unread = BTreeSet::from([Family::V4, Family::V6]);
            unread.retain(|family| rules.has_family(*family));
            for table in self.keeper.tables_mut(&name.0) {
                let Some(family) = table.family().address_family() else { continue };
                let increases = table.read_counter_increases().unwrap_or_default();
                if !increases.is_empty() {
                    unread.remove(&family);
                }
                let increase = |name: &str| increases.get(name).copied().unwrap_or(0);
                if increase(RECEIVED_COUNTER) > 0 {
                    state.received_at.insert(family, self.clock.now());
                }
                for next_hop in rules.next_hops.keys() {
                    let count = increase(&next_hop_name(*next_hop));
                    let sent = state.sent.entry(*next_hop).or_default();
                    *sent = sent.saturating_add(count);
                    self.metrics.packets.inc_by(count);
                }
                if increases.values().any(|count| *count > 0) {
                    self.changed_at = self.counted_at;
                }
            }
            if unread.is_empty() {
                state.counted_at = Some(self.counted_at);
            }
        }
    }

    fn publish(&mut self) {
        self.tables_tx.send_if_modified(|published| {
            let mut has_changed = false;
            for (name, state) in &mut self.states {
                state.error = self.keeper.error(&name.0).map(str::to_owned);
                let known = published.entry(name.clone()).or_default();
                known.counted_at = state.counted_at;
                has_changed |= known != state;
                known.clone_from(state);
            }
            has_changed
        });
    }
}

/// Adds the next hops and the former VIPs in `table` to `rules`.
fn read_rules(table: &NftablesTable, rules: &mut ForwardingRules) -> Result<(), NetfilterError> {
    let vips = |addresses: Vec<IpAddr>| addresses.into_iter().flat_map(Vip::new);
    rules.former.extend(vips(table.read_set_addresses(FORMER_SET)?).map(|vip| (vip, Time::START)));
    for next_hop in table.read_set_addresses(NEXT_HOPS_SET)? {
        let forwarded = rules.next_hops.entry(next_hop).or_default();
        forwarded.extend(vips(table.read_set_addresses(&next_hop_name(next_hop))?));
    }
    Ok(())
}

/// Returns whether conntrack picks up connections whose beginning it has not seen, as it does by default.
fn is_tcp_loose() -> bool {
    !std::fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_tcp_loose")
        .is_ok_and(|value| value.trim() == "0")
}
