//! What the planner and all features know of the cluster and of this host. Each part has its own events; an event replaces
//! what was known of its subject, and applying it tells what has to be planned again.

pub mod cluster;
mod endpoint_slices;
pub mod health;
pub mod ownership;

use crate::model::host_network::HostNetwork;
use crate::model::interface::InterfaceName;
use crate::model::peer_vip::HealthByPeerVip;
use crate::model::state::cluster::Cluster;
use crate::model::state::health::HostHealth;
use crate::model::state::ownership::NodeOwnership;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Node, NodeHealth, NodeName};

/// State of the cluster and of this host, without that of features.
#[derive(Debug, Clone, Default)]
pub struct State {
    /// Objects of Kubernetes.
    pub cluster: Cluster,
    /// Interfaces, addresses and default routes.
    pub network: Arc<HostNetwork>,
    /// What this node owns and announces.
    pub ownership: NodeOwnership,
    /// Health of other components on this host.
    pub health: HostHealth,
    /// Outside a cluster, the health for each VIP. One that is missing counts as healthy.
    pub peer_vip_health: HealthByPeerVip,
    /// Control-plane addresses as configured, with names resolved; `None` until the first lookup has finished.
    pub configured_control_plane: Option<BTreeSet<Vip>>,
    /// Control-plane addresses in use: these, or those that a feature knows better.
    pub control_plane: Option<BTreeSet<Vip>>,
    /// This process shuts down.
    pub shutting_down: bool,
}

impl State {
    /// Returns whether `ip` is in use as the address of a Service or of the control plane.
    pub fn is_vip(&self, ip: IpAddr) -> bool {
        self.cluster.is_in_a_status(ip)
            || self.cluster.addresses.control_plane().contains(&ip)
            || self.control_plane.iter().flatten().any(|vip| vip.ip() == ip)
    }

    /// Returns the addresses by which `node` is reached. Its kubelet may also list a VIP, which leads
    /// to whichever node has that now.
    pub fn addresses_of(&self, node: &Node) -> impl Iterator<Item = IpAddr> {
        node.addresses.iter().copied().filter(|ip| !self.is_vip(*ip))
    }

    /// Returns the health of the Node of this host, which is called `name`. A machine that joins or was removed has no Node, and so no
    /// kube-proxy. One whose address belongs to some Node only has a wrong name.
    #[must_use]
    pub fn own_node_health(&self, name: &NodeName) -> NodeHealth {
        // A dead Node with the address may be that of the machine which this one replaces.
        let is_this_host = |node: &Node| {
            node.health < NodeHealth::FAILING
                && self.addresses_of(node).any(|ip| self.network.has_own_address(ip))
        };
        if self.cluster.is_unknown_node(name) && !self.cluster.nodes().any(is_this_host) {
            return NodeHealth::FAILING;
        }
        self.cluster.node(name).map(|node| node.health).unwrap_or_default()
    }

    /// Returns the addresses of Nodes in the subnets of `interface`, without those of this host.
    #[must_use]
    pub fn nodes_in_subnets_of(&self, interface: &InterfaceName) -> BTreeSet<IpAddr> {
        let addresses: Vec<_> =
            self.network.other_addresses().iter().chain(self.network.missing_addresses()).collect();
        let subnets: Vec<IpNet> = addresses
            .iter()
            .filter(|address| address.interface == *interface && !address.is_host_prefix())
            .filter_map(|address| IpNet::new(address.ip, address.prefix_len).ok())
            .collect();
        let own: BTreeSet<IpAddr> = addresses.iter().map(|address| address.ip).collect();
        let nodes = self.cluster.nodes().flat_map(|node| self.addresses_of(node));
        nodes
            .filter(|ip| !own.contains(ip) && subnets.iter().any(|subnet| subnet.contains(ip)))
            .filter(|ip| !self.network.has_host_address(interface, *ip))
            .collect()
    }

    /// Returns the names of the initial lists that are not complete yet.
    pub fn pending_lists(&self) -> impl Iterator<Item = &'static str> {
        let interfaces = (!self.network.is_synced()).then_some("network interfaces");
        self.cluster.pending_lists().chain(interfaces)
    }

    /// Returns `true` if all initial lists are complete.
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.pending_lists().next().is_none()
    }
}
