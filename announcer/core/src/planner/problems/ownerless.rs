//! Finds Services that have an address and endpoints, and that no node announces. No node sees that directly. It follows from
//! whose hellos arrive, and from the node that the Service names as its announcer.

use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, GroupIdentity, GroupKey};
use crate::model::interface_resolver::{InterfaceChoice, describe_interface};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::candidates::no_candidate_reason;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use types::annotations::{LEASE_NAME, SERVICE_INTERFACE};
use types::kubernetes::{NodeHealth, NodeName};

/// Nodes that a message names.
const MAX_LISTED_NODES: usize = 3;
/// Number of the nodes that say so if none has the interface for Services. More would only write the same.
const MAX_REPORTING_NODES: usize = 10;

/// Returns the reasons of Services whose pods decide the owner of their group. They hold for the others in that group, too.
pub(super) fn reasons_by_group<'a>(
    announced: &'a [EligibleService<'_>],
    owns_default_group: bool,
    inputs: &Inputs<'_>,
) -> BTreeMap<&'a GroupKey, String> {
    let mut reasons = BTreeMap::new();
    for eligible in announced {
        if !needs_other_owner(eligible, inputs.state) || required_nodes(eligible).is_none() {
            continue;
        }
        if let Some(reason) = reason(eligible, owns_default_group, inputs) {
            let text = format!("it moves with Service {}: {reason}", eligible.service.key);
            reasons.insert(&eligible.placement.group, text);
        }
    }
    reasons
}

/// Returns why a Service that this node does not own seems to have no owner, and what to do. One node says so: the owner of
/// the default group, or for an interface the last owner of the Service.
pub(crate) fn reason(
    eligible: &EligibleService<'_>,
    owns_default_group: bool,
    inputs: &Inputs<'_>,
) -> Option<String> {
    let config = inputs.config;
    if !eligible.announcement().is_announced() {
        return None;
    }
    let is_absent = |node: &NodeName| has_no_process(node, eligible, inputs);
    if owns_default_group && let Some(reason) = no_candidate_reason(eligible, is_absent, inputs) {
        return Some(reason);
    }
    if owns_default_group
        && let Some(nodes) = required_nodes(eligible)
        && nodes.keys().all(is_absent)
    {
        return Some(pods_without_process_message(nodes, config));
    }

    let recorded = eligible.service.options.vip_host.clone().map(NodeName);
    // An owner would have written its name to the Service.
    let is_unrecorded = owns_default_group && recorded.as_ref().is_none_or(is_absent);
    let (_, identity) = &eligible.placement.group;

    if let Some(message) = missing_interface_message(eligible) {
        let has_no_owner = if records_owner(eligible, config) {
            // If the Service still names this node, no other has taken it over.
            is_unrecorded || recorded.as_ref() == Some(&config.node)
        } else {
            // Without a record, this node knows only that it lacks the interface itself.
            owns_default_group && eligible.group.is_none()
        };
        if !has_no_owner {
            return None;
        }
        // This node has the interface. An owner cannot tell such a program from kube-vip on that node (E56).
        if eligible.group.is_some() {
            return Some(format!(
                "another program on a node, such as MetalLB's speaker, may answer for the address: stop it. Otherwise {message}"
            ));
        }
        return Some(message);
    }

    // Any node could own this group, so only the holder of its Lease can be in the way.
    if let GroupIdentity::Lease(lease) = identity
        && *lease != config.services_lease
        && records_owner(eligible, config)
        && is_unrecorded
    {
        return Some(format!(
            "no node takes the address while another program holds the Lease {lease}: use another {LEASE_NAME}"
        ));
    }
    None
}

/// Returns whether no node may announce a Service that has endpoints. `is_absent` tells the nodes that
/// seem to run no kube-vip.
pub(super) fn has_no_candidate(
    eligible: &EligibleService<'_>,
    is_absent: impl Fn(&NodeName) -> bool,
    inputs: &Inputs<'_>,
) -> bool {
    no_candidate_reason(eligible, &is_absent, inputs).is_some()
        || required_nodes(eligible).is_some_and(|nodes| nodes.keys().all(is_absent))
}

/// Returns the groups that stay without an owner until an object is edited or a process starts. Unlike
/// [`reason`], it leaves out what also holds during a failover.
pub(crate) fn groups_without_candidate<'a>(
    announced: &'a [EligibleService<'_>],
    inputs: &Inputs<'_>,
) -> BTreeSet<&'a GroupKey> {
    let Inputs { state, config, .. } = inputs;
    let mut groups = BTreeSet::new();
    for eligible in announced.iter().filter(|eligible| needs_other_owner(eligible, state)) {
        let is_absent = |node: &NodeName| {
            if eligible.service.options.vip_host.as_ref() == Some(&node.0) {
                return *node != config.node && has_stopped(node, state);
            }
            has_no_process(node, eligible, inputs)
        };
        if has_no_candidate(eligible, is_absent, inputs) {
            groups.insert(&eligible.placement.group);
        }
    }
    groups
}

/// A Service that this node owns has an owner, whatever else is known.
fn needs_other_owner(eligible: &EligibleService<'_>, state: &State) -> bool {
    eligible.has_owner() && eligible.owned_group(state).is_none()
}

/// Returns whether the process on another node is known to have stopped. One that was never heard may
/// run on another segment, and would write its name again each time that this node removes it.
pub(crate) fn has_stopped(name: &NodeName, state: &State) -> bool {
    let cluster = &state.cluster;
    !cluster.is_heard(name)
        && (cluster.once_heard_nodes().contains_key(name) || cluster.is_unknown_node(name))
}

/// Returns what this node says if it lacks the interface for Services. No node owns the default group if all do.
pub(super) fn missing_default_interface(inputs: &Inputs<'_>) -> Option<String> {
    let Inputs { state, config, resolver, .. } = inputs;
    let error = resolver.interface(&InterfaceChoice::Default).err()?;
    let mut first_nodes = state.cluster.nodes().take(MAX_REPORTING_NODES);
    // Without the status, nothing shows whether another node announces a Service.
    if !config.update_status || !first_nodes.any(|node| node.name == config.node) {
        return None;
    }
    // Without the name of the node, so that all with the same problem agree.
    Some(format!("no node announces it, and at least one reports: {error}"))
}

/// Returns whether a Service needs that interface, and no node has announced it or given another reason than `detail`.
pub(super) fn is_left_unexplained(
    eligible: &EligibleService<'_>,
    detail: &str,
    config: &Config,
) -> bool {
    let service = eligible.service;
    match service.ready() {
        _ if eligible.placement.group.0 != InterfaceChoice::Default => false,
        None => {
            service.ingress.is_empty()
                && service.options.vip_host.as_ref().is_none_or(|host| *host == config.node.0)
        }
        Some(ready) => {
            ready.is_from_provider()
                || ready.only_lacks_address()
                || ready.problem().is_some_and(|problem| problem.message == detail)
        }
    }
}

/// Returns what to say if a Service has no owner and needs an interface that all nodes may lack.
fn missing_interface_message(eligible: &EligibleService<'_>) -> Option<String> {
    if let Some(pool) = eligible.announcement().pool_with_interface() {
        return Some(format!(
            "no node of the pool {} is known to have {} up: check the interfaces of the nodes, or correct the pool",
            pool.name,
            describe_interface(pool)
        ));
    }
    let (choice, _) = &eligible.placement.group;
    let interface = choice.requested_name()?;
    Some(format!(
        "no node is known to have the Ethernet interface {interface} up: create it on the nodes, or correct the \
         annotation {SERVICE_INTERFACE}"
    ))
}

/// Returns the nodes of the pods of a Service, if only those may announce it.
fn required_nodes<'a>(
    eligible: &'a EligibleService<'_>,
) -> Option<&'a BTreeMap<NodeName, NodeHealth>> {
    match &eligible.eligible_nodes {
        EligibleNodes::Only(nodes) if eligible.placement.restricts_nodes => Some(nodes.as_ref()),
        _ => None,
    }
}

/// Returns whether the owner of a Service writes its name to it.
fn records_owner(eligible: &EligibleService<'_>, config: &Config) -> bool {
    let is_ours_to_write = config.class.accepts(eligible.service.load_balancer_class.as_deref());
    eligible.has_owner() && config.update_status && is_ours_to_write
}

/// Returns whether the node `name` seems to have no process that announces the Service.
fn has_no_process(name: &NodeName, eligible: &EligibleService<'_>, inputs: &Inputs<'_>) -> bool {
    let Inputs { state, config, resolver, .. } = inputs;
    if *name == config.node || state.cluster.is_heard(name) {
        return false;
    }
    // Without hellos, an election leaves all Services to the holder of the Lease.
    if !config.hellos {
        return eligible.has_owner();
    }
    if records_owner(eligible, config) {
        // It would have written its name, also from another segment.
        if eligible.service.options.vip_host.as_ref() != Some(&name.0) {
            return true;
        }
        // With routes, hellos need not even cross the segment, so the record is believed.
        if !eligible.announcement().layer2 {
            return false;
        }
    }
    // Hellos do not leave their segment, so silence counts only there.
    let Some(node) = state.cluster.node(name) else { return false };
    node.addresses.iter().any(|ip| resolver.is_on_link(*ip))
}

fn pods_without_process_message(nodes: &BTreeMap<NodeName, NodeHealth>, config: &Config) -> String {
    let names: Vec<&str> =
        nodes.keys().take(MAX_LISTED_NODES).map(|node| node.0.as_str()).collect();
    let names = names.join(", ");
    if config.hellos {
        format!(
            "no hellos of kube-vip arrive from the nodes of its pods ({names}), which externalTrafficPolicy Local needs: run \
             kube-vip there, move the pods, or use the policy Cluster"
        )
    } else {
        format!(
            "only the holder of the Lease announces, and the holder is not among the nodes of its pods ({names}), which \
             externalTrafficPolicy Local needs: turn hellos on, move the pods, or use the policy Cluster"
        )
    }
}
