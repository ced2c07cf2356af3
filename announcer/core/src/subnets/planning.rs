//! Decides whether this node publishes its subnets, and which. A cluster in one subnet makes no request for that.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::interface::InterfaceName;
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::reserved_addresses::NodeAddressKind;
use crate::model::state::State;
use crate::model::subnets::NodeSubnets;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;

/// Most subnets that a node publishes.
pub const MAX_SUBNETS: usize = 64;

/// Whether this node exchanges subnets with the others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum SubnetPlan {
    /// Initial lists are missing.
    #[default]
    Undecided,
    /// Nothing shows that nodes are in different subnets.
    Off,
    /// It publishes these, and reads those of the others.
    Exchange(OwnSubnets),
}

/// The subnets of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnSubnets {
    /// What its Lease has to say.
    pub published: Arc<NodeSubnets>,
    /// Those on interfaces with VIP groups. Only they need renewals: the subnet of its pods would make every node renew.
    pub in_use: BTreeSet<IpNet>,
}

/// Returns the plan for a node that has VIP groups on the interfaces `in_use`.
#[must_use]
pub fn plan_subnets(in_use: &[&InterfaceName], state: &State, config: &Config) -> SubnetPlan {
    if !state.network.is_synced() || !state.cluster.is_listed() {
        return SubnetPlan::Undecided;
    }
    let mut pools = state.cluster.pools.announced();
    if !config.arp && !pools.any(|pool| Announcement::resolve(config, Some(pool), false).layer2) {
        return SubnetPlan::Off;
    }
    let own = own_subnets(state, config);
    if !may_differ_from_others(&own, state, config) {
        return SubnetPlan::Off;
    }
    let used = own.subnets.iter().filter(|(interface, _)| in_use.contains(&interface));
    let in_use = used.map(|(_, subnet)| *subnet).collect();
    SubnetPlan::Exchange(OwnSubnets { published: Arc::new(own), in_use })
}

fn own_subnets(state: &State, config: &Config) -> NodeSubnets {
    let network = &state.network;
    let default = InterfaceResolver::new(state, config).interface(&InterfaceChoice::Default);
    let default = default.ok().map(|interface| interface.name.clone());
    let mut subnets = BTreeSet::new();
    for address in network.other_addresses().iter().chain(network.missing_addresses()) {
        if address.has_subnet()
            && network.interface(&address.interface).is_some_and(|link| link.mac.is_some())
            && let Ok(subnet) = IpNet::new(address.ip, address.prefix_len)
        {
            subnets.insert((address.interface.clone(), subnet.trunc()));
        }
    }
    let mut subnets: Vec<(InterfaceName, IpNet)> = subnets.into_iter().collect();
    // The limit must not cut off the interface for Services.
    subnets.sort_by_key(|(interface, _)| default.as_ref() != Some(interface));
    subnets.truncate(MAX_SUBNETS);
    NodeSubnets { default, subnets }
}

/// Returns whether other nodes may announce in other subnets than this one.
fn may_differ_from_others(own: &NodeSubnets, state: &State, config: &Config) -> bool {
    let Some(node) = state.cluster.node(&config.node) else { return false };
    let Some(node_ip) = node.addresses.first() else { return false };
    if let Some((interface, subnet)) = subnet_of(*node_ip, own) {
        if has_node_outside(*subnet, state) {
            return true;
        }
        if own.default.as_ref() == Some(interface) {
            return false;
        }
    }
    // The addresses of Nodes are in another network than Services, and say nothing about that of Services.
    has_address_outside(own, state, config)
}

fn subnet_of(ip: IpAddr, own: &NodeSubnets) -> Option<&(InterfaceName, IpNet)> {
    own.subnets.iter().find(|(_, subnet)| subnet.contains(&ip))
}

fn has_node_outside(subnet: IpNet, state: &State) -> bool {
    state.cluster.addresses.nodes().into_iter().flatten().any(|(ip, kind)| {
        *kind == NodeAddressKind::Primary
            && ip.is_ipv4() == subnet.addr().is_ipv4()
            && !subnet.contains(ip)
    })
}

/// Returns whether a Service has a layer 2 address that is in no subnet of this node.
fn has_address_outside(own: &NodeSubnets, state: &State, config: &Config) -> bool {
    let cluster = &state.cluster;
    let needs_subnet =
        |vip: Vip| Announcement::resolve(config, cluster.pools.of(vip), false).prefers_own_subnet();
    let mut vips = cluster.services().flat_map(|service| cluster.reported_vips(service));
    vips.any(|vip| subnet_of(vip.ip(), own).is_none() && needs_subnet(vip))
}
