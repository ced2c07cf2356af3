//! Packet filter and conntrack rules of VIPs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::ServicePort;

/// Packet filter and conntrack rules of all VIPs, no matter which node owns them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TrafficRules {
    /// Allowed ports of each VIP; empty if the port filter is disabled.
    pub open_ports: BTreeMap<Vip, OpenPorts>,
    /// VIPs whose conntrack entries are deleted when a node takes them over.
    pub flush_conntrack: BTreeSet<Vip>,
    /// VIPs that are reached by routes alone, and whether routers should send each to this node; empty unless connections
    /// are kept.
    pub routed: BTreeMap<Vip, bool>,
}

impl TrafficRules {
    /// Replaces the rules of `vips` by those in `new`.
    pub fn replace(&mut self, vips: &BTreeSet<Vip>, new: Self) {
        for vip in vips {
            self.open_ports.remove(vip);
            self.flush_conntrack.remove(vip);
            self.routed.remove(vip);
        }
        self.open_ports.extend(new.open_ports);
        self.flush_conntrack.extend(new.flush_conntrack);
        self.routed.extend(new.routed);
    }

    /// Returns `true` if `vips` have the same rules in `other`.
    pub fn is_same_for(&self, vips: &BTreeSet<Vip>, other: &Self) -> bool {
        vips.iter().all(|vip| {
            self.open_ports.get(vip) == other.open_ports.get(vip)
                && self.flush_conntrack.contains(vip) == other.flush_conntrack.contains(vip)
                && self.routed.get(vip) == other.routed.get(vip)
        })
    }

    /// Returns `true` if there are no rules.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open_ports.is_empty() && self.flush_conntrack.is_empty() && self.routed.is_empty()
    }
}

/// Allowed ports of a VIP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenPorts {
    /// All ports, because a Service with this VIP requests it.
    All,
    /// The ports of the Services with this VIP.
    Only(Arc<BTreeSet<ServicePort>>),
}
