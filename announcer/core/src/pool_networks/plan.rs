//! The VLANs and gateways that this node should have.

use crate::model::interface::InterfaceName;
use crate::model::vlan::Vlan;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;

/// What does not work on this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkProblems {
    /// What the kernel has refused and what to do about it, by interface.
    pub messages: BTreeMap<InterfaceName, String>,
    /// Addresses of pools whose return traffic does not reach the gateway because of that.
    pub unrouted: Vec<IpNet>,
    /// Gateways that no route of the node uses, apart from ours. Only with [`NetworkPlan::has_egress`].
    pub unused_gateways: BTreeSet<IpAddr>,
}

/// The networks of all pools that this node is a candidate for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkPlan {
    /// VLAN interfaces.
    pub vlans: BTreeMap<Vlan, VlanSource>,
    /// Networks with a gateway, each with the addresses of its pools.
    pub gateways: BTreeMap<GatewayNetwork, Vec<IpNet>>,
    /// The interfaces of these on which the node has no IPv4 address of its own.
    pub without_ipv4: BTreeSet<InterfaceName>,
    /// Some Service has egress, which needs routes of the node.
    pub has_egress: bool,
    /// All pools are known. Otherwise, what a previous process has left may belong to a pool that still exists.
    pub knows_all_pools: bool,
}

impl NetworkPlan {
    /// Returns whether there is nothing to set up.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.vlans.is_empty() && self.gateways.is_empty()
    }
}

/// What asks for a VLAN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VlanSource {
    /// The field `vlan` of a pool.
    Pool,
    /// `svc_vlans`.
    Setting,
}

/// An interface with its gateways. Pools that have the same share a mark and a routing table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct GatewayNetwork {
    /// The interface.
    pub interface: InterfaceName,
    /// At most one for each family, with the prefix length of its subnet.
    pub gateways: BTreeSet<IpNet>,
    /// The interface also leads to the other nodes, so the answers of their pods may arrive on it.
    pub carries_node_traffic: bool,
}

impl GatewayNetwork {
    /// Returns whether there is a gateway for `family`.
    #[must_use]
    pub fn has_family(&self, family: Family) -> bool {
        self.gateways.iter().any(|gateway| Family::of(gateway.addr()) == family)
    }
}
