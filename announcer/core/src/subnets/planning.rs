//! Decides whether this node publishes its subnets, and which. A cluster in one subnet makes no request for that.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::interface::InterfaceName;
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver, is_by_subnet};
use crate::model::reserved_addresses::NodeAddressKind;
use crate::model::state::State;
use crate::model::subnets::NodeSubnets;
use crate::model::vip_groups::VipGroups;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::Role;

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
    /// Those on interfaces with VIP groups, and for probes those of its Node. Only they need renewals: the subnet of its pods would make every node renew.
    pub in_use: BTreeSet<IpNet>,
    /// It publishes only once another node has: addresses in nobody's subnet need no Leases.
    pub waits_for_others: bool,
    /// No address is in layer 2, so the exchange only serves to find the probers, and the start does not wait for it.
    pub is_for_probes: bool,
}

/// Returns the plan for a node that has these VIP `groups`.
#[must_use]
pub fn plan_subnets(
    groups: &BTreeMap<InterfaceName, Arc<VipGroups>>,
    state: &State,
    config: &Config,
) -> SubnetPlan {
    if !state.network.is_synced() || !state.cluster.is_listed() {
        return SubnetPlan::Undecided;
    }
    let mut pools = state.cluster.pools.announced();
    let has_layer2 =
        config.arp || pools.any(|pool| Announcement::resolve(config, Some(pool), false).layer2);
    // Beside layer 2 there are no probers: a node of 0.8.0 renews its Lease there, and would never probe.
    let is_for_probes = !has_layer2 && probes_routed_addresses(state, config);
    if !has_layer2 && !is_for_probes {
        return SubnetPlan::Off;
    }
    let own = own_subnets(state, config);
    let Some(node) = state.cluster.node(&config.node) else { return SubnetPlan::Off };
    let Some(node_ip) = node.addresses.first() else { return SubnetPlan::Off };
    let may_have_remote_node = match subnet_of(*node_ip, &own) {
        Some(subnet) => has_node_outside(subnet, state),
        // On a tunnel, the addresses of Nodes do not tell whose hellos should arrive. That matters before the first Service, too.
        None => {
            !state.cluster.is_only_node(&config.node)
                && Announcement::by_settings(config).prefers_own_subnet()
        }
    };
    let mut waits_for_others = false;
    if !may_have_remote_node {
        if is_for_probes {
            return SubnetPlan::Off;
        }
        // All nodes have the subnets of the Nodes' addresses. Any other subnet may be on some of them only.
        let of_other_family = node.addresses.iter().find(|ip| ip.is_ipv4() != node_ip.is_ipv4());
        let node_ips = std::iter::once(node_ip).chain(of_other_family);
        let common: Vec<IpNet> = node_ips.filter_map(|ip| subnet_of(*ip, &own)).collect();
        let outside = addresses_outside(&common, groups, state, config);
        if outside.is_empty() {
            return SubnetPlan::Off;
        }
        waits_for_others = outside.iter().all(|vip| subnet_of(vip.ip(), &own).is_none());
    }
    let used = own.subnets.iter().filter(|(interface, _)| groups.contains_key(interface));
    let mut in_use: BTreeSet<_> = used.map(|(_, subnet)| *subnet).collect();
    if is_for_probes {
        // The election may run on a network that all racks share.
        in_use.extend(node.addresses.iter().filter_map(|ip| subnet_of(*ip, &own)));
    }
    let published = Arc::new(own);
    SubnetPlan::Exchange(OwnSubnets { published, in_use, waits_for_others, is_for_probes })
}

fn probes_routed_addresses(state: &State, config: &Config) -> bool {
    config.update_status
        && Announcement::all(state, config).iter().any(Announcement::is_routed_without_probe)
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

fn subnet_of(ip: IpAddr, own: &NodeSubnets) -> Option<IpNet> {
    own.subnets.iter().map(|(_, subnet)| *subnet).find(|subnet| subnet.contains(&ip))
}

fn has_node_outside(subnet: IpNet, state: &State) -> bool {
    state.cluster.addresses.nodes().into_iter().flatten().any(|((ip, _), kind)| {
        *kind == NodeAddressKind::Primary
            && ip.is_ipv4() == subnet.addr().is_ipv4()
            && !subnet.contains(ip)
    })
}

/// Returns the layer 2 addresses of Services that are in none of `subnets`.
fn addresses_outside(
    subnets: &[IpNet],
    groups: &BTreeMap<InterfaceName, Arc<VipGroups>>,
    state: &State,
    config: &Config,
) -> Vec<Vip> {
    let cluster = &state.cluster;
    let is_outside = |vip: &Vip| {
        !subnets.iter().any(|subnet| subnet.contains(&vip.ip()))
            && Announcement::resolve(config, cluster.pools.of(*vip), false).prefers_own_subnet()
    };
    let reported = cluster.services().flat_map(|service| cluster.reported_vips(service));
    // At the start the groups wait for this answer. Later the statuses will not do, because they depend on it.
    if !state.is_synced() {
        return reported.filter(is_outside).collect();
    }
    let all = groups.values().flat_map(|on_interface| on_interface.values());
    let of_services = all.filter(|group| group.role == Role::Services);
    let mut outside: Vec<Vip> =
        of_services.flat_map(|group| group.l2_vips()).copied().filter(is_outside).collect();
    // With `interface: auto`, what this node has learnt can leave it without the interface for a Service, and so without its
    // group. If that ended the exchange, the group would come back and start it again.
    if outside.is_empty() && !cluster.subnets.is_empty() {
        let has_auto = |vip: &Vip| cluster.pools.of(*vip).is_some_and(|pool| is_by_subnet(pool));
        outside.extend(reported.filter(has_auto).filter(is_outside));
    }
    outside
}
