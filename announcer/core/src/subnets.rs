//! Tells nodes in which subnets kube-vip runs. Hellos do not leave their segment, and a Node says neither its prefix length nor
//! whether it has kube-vip. So each process writes its subnets to a Lease, and one process of each subnet keeps renewing its own.
//! Where only routes are announced, that process is the prober of the subnet: the renewals show all nodes that it runs.

pub mod planning;

use crate::model::subnets::{KnownSubnets, NodeSubnets, Probers};
use crate::subnets::planning::OwnSubnets;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::hash::hash64;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Shortest time between two renewals for one subnet.
const MIN_RENEW_INTERVAL: Duration = Duration::from_secs(15);
/// Every node receives every renewal, so the interval grows with their number.
const RENEW_INTERVAL_PER_NODE: Duration = Duration::from_millis(50);
/// Intervals without a renewal after which a subnet counts as having no kube-vip.
const EXPIRY_INTERVALS: u32 = 4;
/// Shortest time between two writes of this node, also after a failure.
const WRITE_PAUSE: Duration = Duration::from_secs(5);
/// Writes without any effect after which no prober is waited for. They take a minute, because an API server that starts also
/// refuses requests for a moment.
const MAX_UNSEEN_WRITES: u32 = 12;

/// The subnet Lease of a node.
#[derive(Debug, Clone)]
pub struct SubnetLease {
    /// What it publishes.
    pub subnets: Arc<NodeSubnets>,
    /// Its resource version.
    pub version: String,
    /// Time since it was renewed.
    pub age: Duration,
}

/// The subnet Leases of all nodes.
#[derive(Debug)]
pub struct SubnetLeases {
    this_node: NodeName,
    /// Their ages are those at `changed_at`.
    leases: BTreeMap<NodeName, SubnetLease>,
    changed_at: Time,
    is_synced: bool,
    no_write_before: Time,
    /// Writes of this node that the API server has accepted or forbidden since a Lease last arrived.
    unseen_writes: u32,
}

impl SubnetLeases {
    /// Creates the state before the Leases are listed.
    #[must_use]
    pub const fn new(this_node: NodeName, now: Time) -> Self {
        Self {
            this_node,
            leases: BTreeMap::new(),
            changed_at: now,
            is_synced: false,
            no_write_before: now,
            unseen_writes: 0,
        }
    }

    /// Records the Lease of `node`, whose age is by the clocks of the two hosts.
    pub fn on_lease(&mut self, now: Time, node: NodeName, mut lease: SubnetLease) {
        if self.leases.get(&node).is_some_and(|known| known.version == lease.version) {
            return;
        }
        // Leases age only while renewals arrive: an outage of the API server must not expire them.
        let elapsed = now.since(self.changed_at).min(self.renew_interval());
        for known in self.leases.values_mut() {
            known.age = known.age.saturating_add(elapsed);
        }
        self.changed_at = now;
        self.unseen_writes = 0;
        // Clocks may differ, so they count only for what was written before this process watched.
        if self.is_synced {
            lease.age = Duration::ZERO;
        }
        self.leases.insert(node, lease);
    }

    /// Forgets the Lease of `node`.
    pub fn on_deleted(&mut self, node: &NodeName) {
        self.leases.remove(node);
    }

    /// Records that the list of Leases is complete.
    pub const fn on_synced(&mut self) {
        self.is_synced = true;
    }

    /// Records an attempt to write the Lease of this node.
    pub fn on_write(&mut self, now: Time) {
        self.no_write_before = now + WRITE_PAUSE;
    }

    /// Records that the API server has accepted or forbidden that write, so that there is no outage.
    pub const fn on_write_answered(&mut self) {
        self.unseen_writes = self.unseen_writes.saturating_add(1);
    }

    /// Returns when this node has to write its Lease; `None` until the Leases are listed, or while no node needs them.
    #[must_use]
    pub fn next_write(&self, own: &OwnSubnets) -> Option<Time> {
        if !self.is_synced || self.is_unused(own) {
            return None;
        }
        if self.leases.get(&self.this_node).is_none_or(|lease| lease.subnets != own.published) {
            return Some(self.no_write_before);
        }
        // Each node waits for another time, so that the first renewal spares the others theirs.
        let interval = self.renew_interval();
        let turn = u32::try_from(hash64(self.this_node.0.as_bytes()) % 1000).unwrap_or(0);
        let delay = interval + interval / 2 * turn / 1000;
        let oldest = own.in_use.iter().filter_map(|subnet| self.age_of(*subnet)).max();
        let due = self.changed_at + delay.saturating_sub(oldest.unwrap_or_default());
        Some(due.max(self.no_write_before))
    }

    /// Returns the subnets of all nodes; `None` until the Leases are listed.
    #[must_use]
    pub fn known_subnets(&self, own: &OwnSubnets) -> Option<KnownSubnets> {
        if !self.is_synced {
            return None;
        }
        if self.is_unused(own) {
            return Some(KnownSubnets::default());
        }
        let max_age = self.renew_interval() * EXPIRY_INTERVALS;
        let mut by_node = BTreeMap::new();
        let mut live = BTreeSet::new();
        for (node, lease) in &self.leases {
            by_node.insert(node.clone(), Arc::clone(&lease.subnets));
            if lease.age < max_age {
                live.extend(lease.subnets.subnets.iter().map(|(_, subnet)| *subnet));
            }
        }
        // This node knows its own subnets before its Lease has them.
        by_node.insert(self.this_node.clone(), Arc::clone(&own.published));
        live.extend(own.published.subnets.iter().map(|(_, subnet)| *subnet));
        let known = KnownSubnets::new(by_node, live);
        // Without the right to write or to watch them, Leases never age, and a dead prober would be waited for in vain.
        if !own.is_for_probes || self.unseen_writes >= MAX_UNSEEN_WRITES {
            return Some(known);
        }
        Some(known.with_probers(self.probers(max_age)))
    }

    /// Returns for each subnet the node that has written its Lease last, unless that is `max_age` ago.
    fn probers(&self, max_age: Duration) -> Probers {
        let mut live = Vec::from_iter(self.leases.iter().filter(|(_, lease)| lease.age < max_age));
        live.sort_by_key(|(_, lease)| lease.age);
        let mut by_subnet = BTreeMap::new();
        for (node, lease) in live {
            for (_, subnet) in &lease.subnets.subnets {
                by_subnet.entry(*subnet).or_insert_with(|| node.clone());
            }
        }
        Probers::BySubnet(by_subnet)
    }

    fn is_unused(&self, own: &OwnSubnets) -> bool {
        own.waits_for_others && self.leases.is_empty()
    }

    fn age_of(&self, subnet: IpNet) -> Option<Duration> {
        self.leases.values().filter(|lease| lease.subnets.has(subnet)).map(|lease| lease.age).min()
    }

    fn renew_interval(&self) -> Duration {
        let nodes = u32::try_from(self.leases.len()).unwrap_or(u32::MAX);
        MIN_RENEW_INTERVAL.max(RENEW_INTERVAL_PER_NODE * nodes)
    }
}

#[cfg(test)]
mod tests;
