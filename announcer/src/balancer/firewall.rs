//! Finds load balancers that the firewall of this host blocks, by the tables of [`announcer_core::balancer::connection_counters`].

use crate::balancer::tables::Tables;
use crate::kernel_features;
use crate::net::netfilter::NetfilterError;
use announcer_core::balancer::Frontend;
use announcer_core::balancer::connection_counters::{self, ARRIVED, PASSED, counter_name};
use announcer_core::balancer::firewall::{ConnectionCounts, DropDetector};
use announcer_core::balancer::redirect::Redirect;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::wire::nftables::{TableKind, TableNameError};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Family;
use types::state_machine::Time;

/// The counters of all load balancers.
#[derive(Debug)]
pub(super) struct FirewallCheck {
    tables: Tables,
    detectors: BTreeMap<(Frontend, Family), DropDetector>,
}

impl FirewallCheck {
    pub(super) fn new(instance: &str) -> Result<Self, TableNameError> {
        Ok(Self {
            tables: Tables::new(TableKind::ConnectionCounters, instance)?,
            detectors: BTreeMap::new(),
        })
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
        let blocked =
            self.install_counters(ports).and_then(|()| self.find_blocked_by_counters(served, now));
        blocked.unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot count connections to load balancers");
            BTreeSet::new()
        })
    }

    fn install_counters(&mut self, ports: &BTreeSet<Redirect>) -> Result<(), NetfilterError> {
        if self.tables.is_installed_for(ports) || !kernel_features::has(KernelFeature::Counters) {
            return Ok(());
        }
        self.detectors.clear();
        self.tables
            .install(ports, |name, family| connection_counters::install_batch(name, family, ports))
    }

    fn find_blocked_by_counters(
        &mut self,
        served: &BTreeSet<(Frontend, Family)>,
        now: Time,
    ) -> Result<BTreeSet<Frontend>, NetfilterError> {
        let mut blocked = BTreeSet::new();
        for family in served.iter().map(|(_, family)| *family).collect::<BTreeSet<_>>() {
            let counters = self.tables.counters(family)?;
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
