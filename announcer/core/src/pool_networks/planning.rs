//! The networks of pools in the plan, and the Events about what does not work there.

use crate::model::announcement::Announcement;
use crate::model::candidates::selects_this_node;
use crate::model::config::Config;
use crate::model::eligible_service::{Contribution, EligibleService};
use crate::model::interface::InterfaceName;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::vip_groups::{EligibleNodes, VipGroups};
use crate::model::vlan::{Vlan, vlan_interface_name};
use crate::pool_networks::plan::{GatewayNetwork, NetworkPlan, NetworkProblems, VlanSource};
use ipnet::IpNet;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::placement::known_pools::AnnouncedPool;
use types::reason::Reason;

/// Returns the VLANs and gateways that this node should have.
pub(crate) fn plan(state: &State, config: &Config) -> NetworkPlan {
    let pools = &state.cluster.pools;
    let mut plan = NetworkPlan { knows_all_pools: pools.is_complete(), ..NetworkPlan::default() };
    for vlan in &config.service_vlans {
        plan.vlans.insert(vlan.clone(), VlanSource::Setting);
    }
    let mut resolver = None;
    for pool in pools.announced().filter(|pool| has_own_network(pool)) {
        let is_selected = selects_this_node(&pool.announcement.nodes, state, config);
        if is_selected == Some(false) || !Announcement::resolve(config, Some(pool), false).layer2 {
            continue;
        }
        let resolver = resolver.get_or_insert_with(|| InterfaceResolver::new(state, config));
        if is_selected.is_none() {
            plan.knows_all_pools = false;
        } else if let Ok(parent) = resolver.pool_parent(pool) {
            add_pool(&mut plan, pool, &parent.name, state, config);
        }
    }
    plan
}

fn has_own_network(pool: &AnnouncedPool) -> bool {
    pool.announcement.vlan.is_some() || !pool.announcement.gateways.is_empty()
}

fn add_pool(
    plan: &mut NetworkPlan,
    pool: &AnnouncedPool,
    parent: &InterfaceName,
    state: &State,
    config: &Config,
) {
    if let Some(id) = pool.announcement.vlan {
        plan.vlans.insert(Vlan { parent: parent.clone(), id }, VlanSource::Pool);
    }
    if pool.announcement.gateways.is_empty() {
        return;
    }
    let interface = interface_on(parent, pool);
    if !has_own_ipv4(&interface, state) {
        plan.without_ipv4.insert(interface.clone());
    }
    let gateways = pool.announcement.gateways.iter().copied().collect();
    let carries_node_traffic = carries_node_traffic(&interface, state, config);
    let network = GatewayNetwork { interface, gateways, carries_node_traffic };
    plan.gateways.entry(network).or_default().extend(state.cluster.pools.prefixes_of(pool));
}

/// Returns whether `interface` has the default route, or an address of this Node.
fn carries_node_traffic(interface: &InterfaceName, state: &State, config: &Config) -> bool {
    if state.network.default_interface() == Some(interface) {
        return true;
    }
    let Some(node) = state.cluster.node(&config.node) else { return false };
    state.addresses_of(node).any(|ip| state.network.has_host_address(interface, ip))
}

/// Returns the name of the interface of `pool`, which need not exist yet.
fn interface_on(parent: &InterfaceName, pool: &AnnouncedPool) -> InterfaceName {
    match pool.announcement.vlan {
        Some(id) => vlan_interface_name(parent, id),
        None => parent.clone(),
    }
}

fn has_own_ipv4(interface: &InterfaceName, state: &State) -> bool {
    state.network.subnets(interface).any(|subnet| subnet.addr().is_ipv4())
}

/// Leaves those of `groups` to other nodes for which this one cannot send any answer to the gateway. One working address is enough
/// to keep a group: IPv6 may be disabled on all nodes, and a new IPv6 Service must not end the others.
pub(crate) fn give_up_unrouted(groups: &mut Arc<VipGroups>, problems: &NetworkProblems) {
    if problems.unrouted.is_empty() {
        return;
    }
    for group in Arc::make_mut(groups).values_mut() {
        let is_unusable = group.vips.iter().all(|vip| is_unrouted(*vip, problems));
        if is_unusable && !group.services.is_empty() && !group.vips.is_empty() {
            Arc::make_mut(group).nodes = EligibleNodes::Only(Arc::default());
        }
    }
}

fn is_unrouted(vip: Vip, problems: &NetworkProblems) -> bool {
    problems.unrouted.iter().any(|prefix| prefix.contains(&vip.ip()))
}

/// Returns the warnings about a Service on a VLAN or behind the gateway of a pool.
pub(crate) fn contribution(
    eligible: &EligibleService<'_>,
    problems: &NetworkProblems,
    state: &State,
    config: &Config,
) -> Contribution {
    let mut contribution = Contribution::default();
    let request = eligible.service.options.vlan.as_deref();
    if let Some(refusal) = request.and_then(|request| request.refusal.clone()) {
        contribution.request_warnings.push(warning(Reason::FeatureUnsupported, refusal));
    }
    let announcement = eligible.announcement();
    let pool = announcement.pool_with_interface();
    let is_on_own_network = match pool {
        Some(pool) => has_own_network(pool),
        None => announcement.layer2 && request.is_some_and(|request| request.is_applied),
    };
    if !is_on_own_network {
        return contribution;
    }
    let warnings = &mut contribution.local_warnings;
    match &eligible.group {
        Some((interface, id)) if state.ownership.owned_group(interface, *id).is_some() => {
            warnings.extend(kernel_warning(problems, interface, config));
            warnings.extend(connections_warning(eligible, interface, state, config));
            warnings.extend(egress_warning(eligible, interface, problems));
            if pool.is_none() {
                warnings.extend(other_pool_warning(eligible, interface, state, config));
            }
        }
        Some((interface, _)) if eligible.vips().any(|vip| is_unrouted(vip, problems)) => {
            warnings.extend(kernel_warning(problems, interface, config));
        }
        // A node that cannot create the VLAN never becomes the owner, and no other node knows why.
        None if !problems.messages.is_empty() => {
            if let Some(interface) = missing_interface(eligible, state, config) {
                warnings.extend(kernel_warning(problems, &interface, config));
            }
        }
        Some(_) | None => {}
    }
    contribution
}

fn missing_interface(
    eligible: &EligibleService<'_>,
    state: &State,
    config: &Config,
) -> Option<InterfaceName> {
    let Some(pool) = eligible.announcement().pool_with_interface() else {
        return eligible.service.interface.clone().map(InterfaceName);
    };
    let parent = InterfaceResolver::new(state, config).pool_parent(pool).ok()?;
    Some(interface_on(&parent.name, pool))
}

fn kernel_warning(
    problems: &NetworkProblems,
    interface: &InterfaceName,
    config: &Config,
) -> Option<ServiceWarning> {
    let problem = problems.messages.get(interface)?;
    Some(warning(Reason::NetworkSetupFailed, format!("node {} {problem}", config.node)))
}

/// The next owner forwards open connections to an address of this node. For IPv6 the link-local one will do.
fn connections_warning(
    eligible: &EligibleService<'_>,
    interface: &InterfaceName,
    state: &State,
    config: &Config,
) -> Option<ServiceWarning> {
    if !config.keep_connections || has_own_ipv4(interface, state) {
        return None;
    }
    let vip = eligible.vips().find(|vip| vip.family() == Family::V4)?;
    let message = format!(
        "open connections to {vip} end when it moves to another node, because node {} has no IPv4 address on {interface}: give \
         each node an address there to keep them",
        config.node
    );
    Some(warning(Reason::ConnectionsNotKept, message))
}

/// `serviceVLAN` may name the VLAN of a pool, but its gateway serves only the addresses of that pool.
fn other_pool_warning(
    eligible: &EligibleService<'_>,
    interface: &InterfaceName,
    state: &State,
    config: &Config,
) -> Option<ServiceWarning> {
    let vip = eligible.vips().find(|vip| state.network.on_link(interface, vip.ip()).is_none())?;
    if plan(state, config).gateways.keys().all(|network| network.interface != *interface) {
        return None;
    }
    let message = format!(
        "answers from {vip} do not go to the gateway on {interface}, which is only for the addresses of its pool: use an address \
         of that pool"
    );
    Some(warning(Reason::GatewayNotUsed, message))
}

/// Egress translates the source after routing, and only the answers to clients are routed to the gateway.
fn egress_warning(
    eligible: &EligibleService<'_>,
    interface: &InterfaceName,
    problems: &NetworkProblems,
) -> Option<ServiceWarning> {
    if !eligible.service.wants_egress() {
        return None;
    }
    let pool = eligible.announcement().pool_with_interface()?;
    let gateway = pool.announcement.gateways.iter().map(IpNet::addr).find(|gateway| {
        problems.unused_gateways.contains(gateway)
            && eligible.vips().any(|vip| vip.family() == Family::of(*gateway))
    })?;
    let message = format!(
        "egress follows the routes of the node, not the gateway of pool {}: the nodes of the pods need an address on {interface}, \
         and a route to each destination via {gateway}",
        pool.name
    );
    Some(warning(Reason::EgressNeedsRoute, message))
}

const fn warning(reason: Reason, message: String) -> ServiceWarning {
    ServiceWarning::OfFeature { reason, message }
}
