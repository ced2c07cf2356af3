//! Routes to an address of several Services, where no owner is elected. Routers do not look at ports, and kube-proxy drops
//! traffic to a Service of policy Local on a node without its pods. So only nodes that serve all of them get a route.

use crate::model::eligible_service::EligibleService;
use crate::model::problems::ServiceWarning;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName, Service, ServiceKey};

/// Services that a message names.
const MAX_LISTED_SERVICES: usize = 3;

/// The Services of one address that need a pod on the node.
struct LocalServices<'a> {
    services: Vec<&'a Service>,
    /// Nodes with a ready pod of each.
    nodes: BTreeMap<NodeName, NodeHealth>,
}

/// Sets [`EligibleService::common_nodes`]. Returns warnings for the addresses that have no such node.
pub(super) fn set_common_nodes<'a>(
    announced: &mut [EligibleService<'a>],
    inputs: &Inputs<'_>,
) -> BTreeMap<&'a ServiceKey, Vec<ServiceWarning>> {
    let mut warnings: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let mut common_nodes = BTreeMap::new();
    for (vip, local) in local_services_by_vip(announced) {
        if local.nodes.keys().any(|node| may_run_announcer(node, inputs)) {
            common_nodes.insert(vip, Arc::new(EligibleNodes::Only(Arc::new(local.nodes))));
        } else {
            // Routes that work for some connections are better than none, so each Service keeps its own.
            let warning = no_common_node_warning(vip, &local.services);
            for service in local.services {
                warnings.entry(&service.key).or_default().push(warning.clone());
            }
        }
    }
    if common_nodes.is_empty() {
        return warnings;
    }
    for eligible in announced {
        for vip in deciding_vips(eligible) {
            if let Some(nodes) = common_nodes.get(&vip) {
                eligible.common_nodes.insert(vip, Arc::clone(nodes));
            }
        }
    }
    warnings
}

/// Returns the shared addresses that have Services of policy Local with ready pods.
fn local_services_by_vip<'a>(
    announced: &[EligibleService<'a>],
) -> BTreeMap<Vip, LocalServices<'a>> {
    let mut seen = BTreeSet::new();
    let mut shared = BTreeSet::new();
    for vip in announced.iter().flat_map(|eligible| deciding_vips(eligible)) {
        if !seen.insert(vip) {
            shared.insert(vip);
        }
    }
    let mut by_vip: BTreeMap<Vip, LocalServices<'a>> = BTreeMap::new();
    for eligible in announced {
        let EligibleNodes::Only(nodes) = &eligible.eligible_nodes else { continue };
        // Pods that all terminate must not take routes from Services that work.
        if !nodes.values().any(NodeHealth::is_healthy) {
            continue;
        }
        for vip in deciding_vips(eligible) {
            if !shared.contains(&vip) {
                continue;
            }
            let local = by_vip.entry(vip).or_insert_with(|| LocalServices {
                services: Vec::new(),
                nodes: BTreeMap::clone(nodes),
            });
            local.services.push(eligible.service);
            local.nodes.retain(|node, _| nodes.get(node) == Some(&NodeHealth::HEALTHY));
            if let Some(candidates) = &eligible.candidates {
                local.nodes.retain(|node, _| candidates.contains(node));
            }
        }
    }
    by_vip
}

/// Returns the addresses whose nodes `eligible` has a say in: those that its namespace had first.
fn deciding_vips(eligible: &EligibleService<'_>) -> Vec<Vip> {
    // The group of an elected Service has common nodes already.
    if !eligible.is_ecmp() {
        return Vec::new();
    }
    eligible.vips().filter(|vip| !eligible.placement.of_other_namespaces.contains(vip)).collect()
}

/// Returns `false` if the node `name` is known to have no kube-vip: its hellos would arrive, and none ever has, or none for long.
pub(crate) fn may_run_announcer(name: &NodeName, inputs: &Inputs<'_>) -> bool {
    let Inputs { state, config, resolver, .. } = inputs;
    if state.cluster.departed_nodes.contains(name) {
        return false;
    }
    if *name == config.node || state.cluster.once_heard_nodes().contains_key(name) {
        return true;
    }
    if !config.hellos || !state.ownership.is_settled() {
        return true;
    }
    let Some(node) = state.cluster.node(name) else { return true };
    // Hellos do not leave their segment.
    !node.addresses.iter().any(|ip| resolver.is_on_link(*ip))
}

fn no_common_node_warning(vip: Vip, services: &[&Service]) -> ServiceWarning {
    let listed = services.iter().take(MAX_LISTED_SERVICES);
    let mut names: Vec<String> = listed.map(|service| service.key.to_string()).collect();
    if services.len() > MAX_LISTED_SERVICES {
        names.push(format!("{} more", services.len() - MAX_LISTED_SERVICES));
    }
    ServiceWarning::NoCommonNode(format!(
        "some connections to the shared address {vip} fail: no node with kube-vip has ready pods of all its Services with \
         externalTrafficPolicy Local ({}). Run their pods on the same nodes, or use the policy Cluster or separate addresses",
        names.join(", ")
    ))
}
