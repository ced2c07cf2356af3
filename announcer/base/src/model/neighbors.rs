//! The other nodes whose hellos should arrive at this one.

use crate::model::config::Config;
use crate::model::interface::InterfaceName;
use crate::model::state::State;
use crate::model::subnets::SubnetScope;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use types::kubernetes::Node;

/// Label that kubeadm, k3s and others give to the Nodes of the control plane.
const CONTROL_PLANE_LABEL: &str = "node-role.kubernetes.io/control-plane";

/// Returns the other nodes that may be on the segment of `interface`.
pub fn neighbors_on<'a>(
    interface: &InterfaceName,
    state: &'a State,
    config: &Config,
) -> Vec<&'a Node> {
    let name = &config.node;
    let this_node = state.cluster.node(name);
    let mut nodes: Vec<&Node> = state.cluster.nodes().filter(|node| node.name != *name).collect();

    // A process with the address of the control plane does not run on workers.
    let is_control_plane = |node: &Node| node.labels.get(CONTROL_PLANE_LABEL).is_some();
    if config.control_plane.is_some() && this_node.is_some_and(is_control_plane) {
        nodes.retain(|node| is_control_plane(node));
    }

    // Hellos pass no router. The address of a Node tells only of the network that it is in.
    let addresses = state.network.addresses().iter();
    let subnets: Vec<IpNet> = addresses
        .filter(|address| address.interface == *interface && !address.is_host_prefix())
        .filter_map(|address| IpNet::new(address.ip, address.prefix_len).ok())
        .collect();
    let is_on_link = |node: &Node| {
        node.addresses.iter().any(|ip| subnets.iter().any(|subnet| subnet.contains(ip)))
    };
    if this_node.is_some_and(is_on_link) {
        nodes.retain(|node| node.addresses.is_empty() || is_on_link(node));
    }

    nodes.retain(|node| !is_remote(node, interface, state, config));
    nodes
}

/// Returns the nodes that their published subnets show to be on another segment, for the interface for Services.
pub fn remote_nodes(state: &State, config: &Config) -> BTreeMap<String, BTreeSet<String>> {
    let mut by_interface: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let own = state.cluster.subnets.of_node(&config.node);
    let Some(interface) = own.and_then(|own| own.default.as_ref()) else { return by_interface };
    for node in state.cluster.nodes() {
        if is_remote(node, interface, state, config) {
            by_interface.entry(interface.0.clone()).or_default().insert(node.name.0.clone());
        }
    }
    by_interface
}

/// Returns whether the subnets that `node` has published show that it is not on the segment of `interface`. They tell that also
/// where the addresses of the Nodes are on a tunnel.
fn is_remote(node: &Node, interface: &InterfaceName, state: &State, config: &Config) -> bool {
    let known = &state.cluster.subnets;
    let (Some(own), Some(theirs)) = (known.of_node(&config.node), known.of_node(&node.name)) else {
        return false;
    };
    // On a further interface, such as a VLAN, a neighbor needs no address.
    if own.default.as_ref() != Some(interface) {
        return false;
    }
    let own_subnets: Vec<IpNet> = own.in_scope(&SubnetScope::Default).collect();
    // Some hosters give each node a /32, also on one segment.
    if own_subnets.is_empty() && theirs.in_scope(&SubnetScope::Default).next().is_none() {
        return false;
    }
    // Only our side is limited to one interface: all nodes may have the same subnet on a bridge such as docker0.
    let is_in_own_subnet = own_subnets.iter().any(|subnet| {
        theirs.in_scope(&SubnetScope::Any).any(|their| subnet.contains(&their))
            || node.addresses.iter().any(|ip| subnet.contains(ip))
    });
    if is_in_own_subnet {
        return false;
    }
    let has_our_subnet = state.network.other_addresses().iter().any(|address| {
        address.interface == *interface
            && !address.may_be_vip()
            && theirs.covers(address.ip.into(), &SubnetScope::Any)
    });
    !has_our_subnet
}

/// Returns the neighbors of a node that needs hellos for Services, and hears none at all.
pub fn unheard_neighbors(state: &State, config: &Config) -> BTreeSet<String> {
    let cluster = &state.cluster;
    // Most clouds pass no multicast, and nothing mends that.
    if !config.services || !config.hellos || !config.arp || config.routed_by_cloud {
        return BTreeSet::new();
    }
    if cluster.once_heard_nodes().keys().any(|node| *node != config.node && cluster.is_heard(node))
    {
        return BTreeSet::new();
    }
    let interface = config.services_interface.as_ref().or(state.network.default_interface());
    let neighbors = interface.into_iter().flat_map(|name| neighbors_on(name, state, config));
    neighbors.map(|node| node.name.0.clone()).collect()
}
