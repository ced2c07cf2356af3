//! Finds load balancers that the firewall of this host blocks, by the tables of [`announcer_core::balancer::connection_counters`].

use crate::balancer::tables::{ALL_INTERFACES, Tables};
use crate::kernel_features;
use crate::net::netfilter::NetfilterError;
use crate::table_keeper::TableRules;
use announcer_core::balancer::Frontend;
use announcer_core::balancer::connection_counters::{self, ARRIVED, PASSED, counter_name};
use announcer_core::balancer::firewall::{ConnectionCounts, DropDetector};
use announcer_core::balancer::redirect::Redirect;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::wire::nftables::{Batch, TableFamily, TableKind, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::Family;
use types::state_machine::Time;

#[derive(Debug, Clone, PartialEq)]
struct CountedPorts(BTreeSet<Redirect>);

impl TableRules for CountedPorts {
    const FEATURE: &str = "connection counters";
    const WITHOUT_TABLE: &str = "a firewall that blocks a load balancer is not noticed";
    const KINDS: [TableKind; 2] = [TableKind::ConnectionCounters; 2];

    fn needs_table(&self, family: TableFamily) -> bool {
        self.0.iter().any(|port| family == Family::of(port.from.ip()).into())
            && kernel_features::has(KernelFeature::Counters)
    }

    fn lifetime(&self) -> Option<Duration> {
        None
    }

    fn install_batches(&self, name: &TableName, family: TableFamily) -> Vec<Batch> {
        let batch = |family| connection_counters::install_batch(name, family, &self.0);
        Vec::from_iter(family.address_family().map(batch))
    }
}

/// The counters of all load balancers.
#[derive(Debug)]
pub(super) struct FirewallCheck {
    tables: Tables<CountedPorts>,
    detectors: BTreeMap<(Frontend, Family), DropDetector>,
}

impl FirewallCheck {
    pub(super) fn new(instance: &str) -> Self {
        Self { tables: Tables::new(instance), detectors: BTreeMap::new() }
    }

    /// Counts connections to `ports`. Returns those of `served` that are blocked: the load balancers that accept connections, with the
    /// families of the VIPs that this host has.
    pub(super) fn detect_blocked_frontends(
        &mut self,
        ports: &BTreeSet<Redirect>,
        served: &BTreeSet<(Frontend, Family)>,
        now: Time,
    ) -> BTreeSet<Frontend> {
        self.detectors.retain(|key, _| served.contains(key));
        let is_repaired = !self.tables.keeper.check().is_empty();
        let is_changed = self.tables.keeper.set(ALL_INTERFACES, &CountedPorts(ports.clone()));
        if is_repaired || is_changed {
            self.detectors.clear();
        }
        self.find_blocked_by_counters(served, now).unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot count connections to load balancers");
            BTreeSet::new()
        })
    }

    fn find_blocked_by_counters(
        &mut self,
        served: &BTreeSet<(Frontend, Family)>,
        now: Time,
    ) -> Result<BTreeSet<Frontend>, NetfilterError> {
        let mut blocked = BTreeSet::new();
        for family in served.iter().map(|(_, family)| *family).collect::<BTreeSet<_>>() {
            let Some(table) = self.tables.keeper.table(ALL_INTERFACES, family.into()) else {
                continue;
            };
            let counters = table.read_counters()?;
            for key @ (frontend, _) in
                served.iter().filter(|(_, served_family)| *served_family == family)
            {
                let [arrived, passed] = [ARRIVED, PASSED].map(|chain| {
                    let name = counter_name(chain, frontend.protocol.number(), frontend.port);
                    counters.get(&name).copied().unwrap_or_default()
                });
                let counts = ConnectionCounts { arrived, passed };
                let detector =
                    self.detectors.entry(*key).or_insert_with(|| DropDetector::new(counts));
                blocked.extend(detector.record_and_check_blocked(now, counts).then_some(*frontend));
            }
        }
        Ok(blocked)
    }
}
