//! Keeps the egress tables in the kernel.

use crate::kernel_features;
use crate::net::nftables::{NftablesTable, remove_table};
use crate::table_keeper::{CHECK_INTERVAL, Installation, OnRefusal, TableKeeper, TableRules};
use announcer_core::egress::rules::EgressRules;
use announcer_core::egress::table::{CONNECTIONS_COUNTER, TABLE_SUFFIX, install_batches, pod_set};
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::hello::Sender;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use types::address::Family;

/// Lifetime of the tables: they have to outlast a restart that begins just before a renewal.
const TABLE_LIFETIME: Duration = Duration::from_secs(90);

impl TableRules for EgressRules {
    const FEATURE: &str = "egress";
    const WITHOUT_TABLE: &str = "pods do not get the address of their Service as their source";
    const KINDS: [TableKind; 2] = [TableKind::EgressA, TableKind::EgressB];
    // The ports of outdated rules may go to another node, but one error should not change the source of any pod.
    const ON_REFUSAL: OnRefusal = OnRefusal::RemoveAllIfRepeated;

    fn needs_table(&self, family: TableFamily) -> bool {
        family.address_family().is_some_and(|family| self.has_family(family))
    }

    fn lifetime(&self) -> Option<Duration> {
        Some(TABLE_LIFETIME)
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let has_counter = kernel_features::has(KernelFeature::Counters);
        let batches = |family| install_batches(name, family, self, TABLE_LIFETIME, has_counter);
        family.address_family().map(batches).unwrap_or_default()
    }
}

/// Owner of the egress tables of this instance.
pub(super) struct EgressTables {
    keeper: TableKeeper<EgressRules>,
    /// As of the last check; `None` if some were not counted.
    new_connections: Option<u64>,
}

impl EgressTables {
    /// Takes over the tables of the process before this one.
    pub(super) fn find(sender: &Sender, removes_original: bool) -> Self {
        let keeper = TableKeeper::with_inherited(&sender.instance);
        if removes_original {
            remove_original_tables(sender.instance_name());
        }
        Self { keeper, new_connections: Some(0) }
    }

    pub(super) fn has_inherited(&self) -> bool {
        self.keeper.inherited().next().is_some()
    }

    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.keeper.next_check()
    }

    /// Returns the pods in the tables of the previous process.
    pub(super) fn inherited_pods(&self) -> BTreeSet<IpAddr> {
        let sets = self.keeper.inherited().flat_map(read_pod_sets);
        sets.flat_map(|(_, pods)| pods).collect()
    }

    /// Keeps the tables of the previous process from expiring while this one has no rules. Returns when to call it again.
    pub(super) fn renew_inherited(&self) -> Option<Instant> {
        self.keeper.renew_outdated((0..u32::MAX).map(pod_set), TABLE_LIFETIME);
        self.has_inherited().then(|| Instant::now() + CHECK_INTERVAL)
    }

    pub(super) fn check_if_due(&mut self) {
        if !self.keeper.is_check_due() {
            return;
        }
        self.keeper.verify();
        for table in self.keeper.tables_mut(TABLE_SUFFIX) {
            let increases = table.read_counter_increases().unwrap_or_default();
            let counts = self.new_connections.zip(increases.get(CONNECTIONS_COUNTER));
            self.new_connections = counts.map(|(sum, count)| sum.saturating_add(*count));
        }
        if self.keeper.repair_and_renew().get(TABLE_SUFFIX) == Some(&Installation::Repair) {
            self.new_connections = None;
        }
    }

    /// Returns how many connections pods with egress have opened since the last call; `None` if that is not known.
    pub(super) const fn take_new_connections(&mut self) -> Option<u64> {
        self.new_connections.replace(0)
    }

    /// Has the kernel follow `rules`. Returns why it does not.
    pub(super) fn sync(&mut self, rules: &EgressRules) -> Option<String> {
        // In this order, a table that is refused is not tried again at once.
        self.check_if_due();
        self.keeper.set(TABLE_SUFFIX, rules);
        self.keeper.error(TABLE_SUFFIX).map(str::to_owned)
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

/// Removes the tables that the original kube-vip has with this `instance_name`.
fn remove_original_tables(instance: &str) {
    // Without a name this program has a default, and the original none.
    let infix = if instance == "svc" { String::new() } else { format!("_{instance}") };
    for (family, suffix) in [(Family::V4, "v4"), (Family::V6, "v6")] {
        let table = format!("kube_vip{infix}_{suffix}");
        if let Err(error) = remove_table(family.into(), &table) {
            tracing::warn!(table, %error, "failed to remove nftables table of the original kube-vip");
        }
    }
}
