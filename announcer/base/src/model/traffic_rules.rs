//! Packet filter and conntrack rules of VIPs.

use crate::model::interface::InterfaceName;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::ServicePort;

/// Packet filter and conntrack rules of all VIPs, no matter which node owns them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TrafficRules {
    /// Allowed ports of each VIP that a node may have on an interface; empty if the port filter is disabled.
    pub open_ports: BTreeMap<Vip, OpenPorts>,
    /// The ports that admit only some clients.
    pub restricted_ports: RestrictedPortsByVip,
    /// The interfaces of this host by which those clients arrive; empty if no port is restricted.
    pub uplinks: BTreeSet<InterfaceName>,
    /// New routed VIPs that nodes put on an interface while another node may still probe them.
    pub unconfirmed: BTreeSet<Vip>,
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
            self.restricted_ports.remove(vip);
            self.unconfirmed.remove(vip);
            self.flush_conntrack.remove(vip);
            self.routed.remove(vip);
        }
        self.open_ports.extend(new.open_ports);
        self.restricted_ports.extend(new.restricted_ports);
        self.unconfirmed.extend(new.unconfirmed);
        self.flush_conntrack.extend(new.flush_conntrack);
        self.routed.extend(new.routed);
    }

    /// Returns `true` if `vips` have the same rules in `other`.
    pub fn is_same_for(&self, vips: &BTreeSet<Vip>, other: &Self) -> bool {
        vips.iter().all(|vip| {
            self.open_ports.get(vip) == other.open_ports.get(vip)
                && self.restricted_ports.get(vip) == other.restricted_ports.get(vip)
                && self.unconfirmed.contains(vip) == other.unconfirmed.contains(vip)
                && self.flush_conntrack.contains(vip) == other.flush_conntrack.contains(vip)
                && self.routed.get(vip) == other.routed.get(vip)
        })
    }

    /// Returns `true` if this node needs the port filter now, or when it takes an address over.
    #[must_use]
    pub fn needs_port_filter(&self) -> bool {
        !self.restricted_ports.is_empty()
            || self.open_ports.values().any(|ports| *ports != OpenPorts::All)
    }
}

/// Allowed ports of a VIP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenPorts {
    /// All ports, because a Service with this VIP requests it, or a node is reached there.
    All,
    /// The ports of the Services with this VIP.
    Only(Arc<BTreeSet<ServicePort>>),
}

/// For each VIP, its Services with source ranges. No port of a VIP is in two of them.
pub type RestrictedPortsByVip = BTreeMap<Vip, Vec<RestrictedPorts>>;

/// The ports of one Service at a VIP, and the clients that it admits there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestrictedPorts {
    /// At least one.
    pub ports: Arc<[ServicePort]>,
    /// Ranges of the VIP's family. Empty: nobody is admitted.
    pub clients: Arc<[IpNet]>,
}
