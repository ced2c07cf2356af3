//! The subnets that the nodes with kube-vip have published.

use crate::model::interface::InterfaceName;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::NodeName;

/// The subnets of one node. As JSON, this is the value of [`types::annotations::SUBNETS`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeSubnets {
    /// Its interface for Services.
    pub default: Option<InterfaceName>,
    /// Its subnets, each with the interface.
    pub subnets: Vec<(InterfaceName, IpNet)>,
}

impl NodeSubnets {
    /// Returns whether any interface has `subnet`.
    pub fn has(&self, subnet: IpNet) -> bool {
        self.subnets.iter().any(|(_, known)| *known == subnet)
    }

    /// Returns whether an interface in `scope` has `subnet`, or a larger one that contains it.
    pub fn covers(&self, subnet: IpNet, scope: &SubnetScope) -> bool {
        self.in_scope(scope).any(|own| own.contains(&subnet))
    }

    /// Returns the subnets of the interfaces in `scope`.
    pub fn in_scope(&self, scope: &SubnetScope) -> impl Iterator<Item = IpNet> {
        let is_in_scope = move |interface: &InterfaceName| match scope {
            SubnetScope::Default => self.default.as_ref() == Some(interface),
            SubnetScope::Named(names) => names.contains(interface),
            SubnetScope::Any => true,
        };
        self.subnets
            .iter()
            .filter(move |(interface, _)| is_in_scope(interface))
            .map(|(_, subnet)| *subnet)
    }
}

/// The interfaces of a node whose subnets count: those that it would announce an address on.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubnetScope {
    /// Its interface for Services.
    Default,
    /// Those with one of these names.
    Named(Vec<InterfaceName>),
    /// All, because the interface is chosen by the subnet.
    Any,
}

/// The nodes that probe new routed addresses, for a writer of the status that may be in another subnet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probers {
    /// There may be some, but the Leases are not listed yet.
    Unknown,
    /// The prober of each subnet that has one.
    BySubnet(BTreeMap<IpNet, NodeName>),
}

impl Default for Probers {
    fn default() -> Self {
        Self::BySubnet(BTreeMap::new())
    }
}

impl Probers {
    /// Returns the prober of the smallest subnet of `vip` that has one.
    pub fn of(&self, vip: Vip) -> Option<&NodeName> {
        match self {
            Self::BySubnet(by_subnet) if !by_subnet.is_empty() => {
                with_supernets(IpNet::from(vip.ip())).find_map(|subnet| by_subnet.get(&subnet))
            }
            Self::BySubnet(_) | Self::Unknown => None,
        }
    }
}

/// The subnets of all nodes that have published them. Empty in a cluster in one subnet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KnownSubnets {
    by_node: BTreeMap<NodeName, Arc<NodeSubnets>>,
    by_subnet: BTreeMap<IpNet, Vec<NodeName>>,
    /// Subnets in which a process is known to run now.
    live: BTreeSet<IpNet>,
    probers: Probers,
}

impl KnownSubnets {
    /// Indexes what nodes have published. A process is known to run in the subnets `live`.
    #[must_use]
    pub fn new(by_node: BTreeMap<NodeName, Arc<NodeSubnets>>, live: BTreeSet<IpNet>) -> Self {
        let mut by_subnet: BTreeMap<IpNet, Vec<NodeName>> = BTreeMap::new();
        for (node, published) in &by_node {
            for (_, subnet) in &published.subnets {
                by_subnet.entry(*subnet).or_default().push(node.clone());
            }
        }
        Self { by_node, by_subnet, live, probers: Probers::default() }
    }

    /// Returns the same subnets with these `probers`.
    #[must_use]
    pub fn with_probers(self, probers: Probers) -> Self {
        Self { probers, ..self }
    }

    /// Returns the probers of the subnets.
    pub const fn probers(&self) -> &Probers {
        &self.probers
    }

    /// Returns whether `other` differs at most in its probers.
    pub fn has_same_subnets(&self, other: &Self) -> bool {
        self.by_node == other.by_node && self.live == other.live
    }

    /// Returns whether no node has published its subnets.
    pub fn is_empty(&self) -> bool {
        self.by_node.is_empty()
    }

    /// Returns whether the subnets of `node` are known.
    pub fn has_published(&self, node: &NodeName) -> bool {
        self.by_node.contains_key(node)
    }

    /// Returns what `node` has published.
    pub fn of_node(&self, node: &NodeName) -> Option<&NodeSubnets> {
        self.by_node.get(node).map(Arc::as_ref)
    }

    /// Returns the smallest subnet of `vip` that any node has.
    pub fn smallest_subnet(&self, vip: Vip, scope: &SubnetScope) -> Option<IpNet> {
        with_supernets(IpNet::from(vip.ip())).find(|subnet| self.is_on_any_node(*subnet, scope))
    }

    /// Returns the smallest subnet of `vip` if some nodes have it and others do not. Groups are named after it, so it does not
    /// depend on which nodes are alive.
    pub fn subnet_of_some_nodes(&self, vip: Vip, scope: &SubnetScope) -> Option<IpNet> {
        let subnet = self.smallest_subnet(vip, scope)?;
        // This runs for each address, so it builds no list of nodes.
        if self.by_node.values().all(|node| node.covers(subnet, scope)) {
            return None;
        }
        Some(subnet)
    }

    /// Returns the nodes that have `subnet`, or a larger one that contains it.
    pub fn nodes_in(&self, subnet: IpNet, scope: &SubnetScope) -> BTreeSet<&NodeName> {
        with_supernets(subnet).flat_map(|subnet| self.nodes_with(subnet, scope)).collect()
    }

    /// Returns whether a process is known to run on one of those nodes.
    pub fn is_live(&self, subnet: IpNet, scope: &SubnetScope) -> bool {
        with_supernets(subnet)
            .any(|subnet| self.live.contains(&subnet) && self.is_on_any_node(subnet, scope))
    }

    /// Returns whether any node has published a subnet that contains `vip`.
    pub fn contains(&self, vip: Vip) -> bool {
        self.containing(vip).next().is_some()
    }

    /// Returns the published subnets that contain `vip`.
    pub fn containing(&self, vip: Vip) -> impl Iterator<Item = IpNet> {
        let all = (!self.is_empty()).then(|| with_supernets(IpNet::from(vip.ip())));
        all.into_iter().flatten().filter(|subnet| self.by_subnet.contains_key(subnet))
    }

    /// Returns whether `vip` is the first or last address of a published IPv4 subnet. A /31 has no such addresses (RFC 3021).
    pub fn is_network_or_broadcast(&self, vip: Vip) -> bool {
        let ip = vip.ip();
        if self.is_empty() || ip.is_ipv6() {
            return false;
        }
        with_supernets(IpNet::from(ip))
            .filter(|subnet| subnet.prefix_len() < 31 && self.by_subnet.contains_key(subnet))
            .any(|subnet| subnet.network() == ip || subnet.broadcast() == ip)
    }

    fn is_on_any_node(&self, subnet: IpNet, scope: &SubnetScope) -> bool {
        self.by_subnet.get(&subnet).into_iter().flatten().any(|node| self.has(node, subnet, scope))
    }

    fn nodes_with(&self, subnet: IpNet, scope: &SubnetScope) -> Vec<&NodeName> {
        let nodes = self.by_subnet.get(&subnet).into_iter().flatten();
        nodes.filter(|node| self.has(node, subnet, scope)).collect()
    }

    fn has(&self, node: &NodeName, subnet: IpNet, scope: &SubnetScope) -> bool {
        self.by_node
            .get(node)
            .is_some_and(|published| published.in_scope(scope).any(|own| own == subnet))
    }
}

/// Returns `subnet` and all that contain it, the smallest first.
fn with_supernets(subnet: IpNet) -> impl Iterator<Item = IpNet> {
    std::iter::successors(Some(subnet), IpNet::supernet)
}
