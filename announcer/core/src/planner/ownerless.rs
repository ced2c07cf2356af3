//! Finds Services that have an address and endpoints, and that no node announces. No node sees that directly. It follows from
//! whose hellos arrive, and from the node that the Service names as its announcer.

use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, GroupIdentity, GroupKey};
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use std::collections::BTreeMap;
use types::annotations::{LEASE_NAME, SERVICE_INTERFACE};
use types::kubernetes::NodeName;

/// Nodes that a message names.
const MAX_LISTED_NODES: usize = 3;

/// Returns the reasons of Services whose pods decide the owner of their group. They hold for the others in that group, too.
pub(super) fn reasons_by_group<'a>(
    announced: &'a [EligibleService<'_>],
    owns_default_group: bool,
    resolver: &InterfaceResolver<'_>,
    state: &State,
    config: &Config,
) -> BTreeMap<&'a GroupKey, String> {
    let decides = |eligible: &&EligibleService<'_>| {
        let is_owned = eligible
            .group
            .as_ref()
            .is_some_and(|(name, id)| state.ownership.owned_group(name, *id).is_some());
        eligible.has_owner(config)
            && !is_owned
            && eligible.placement.restricts_nodes
            && matches!(eligible.eligible_nodes, EligibleNodes::Only(_))
    };
    let reasons = announced.iter().filter(decides).filter_map(|eligible| {
        let reason = reason(eligible, owns_default_group, resolver, state, config)?;
        Some((
            &eligible.placement.group,
            format!("it moves with Service {}: {reason}", eligible.service.key),
        ))
    });
    reasons.collect()
}

/// Returns why a Service that this node does not own seems to have no owner, and what to do. One node says so: the owner of
/// the default group, or for an interface the last owner of the Service.
pub(super) fn reason(
    eligible: &EligibleService<'_>,
    owns_default_group: bool,
    resolver: &InterfaceResolver<'_>,
    state: &State,
    config: &Config,
) -> Option<String> {
    let is_elected = eligible.has_owner(config);
    let records_owner = is_elected && config.update_status;
    let recorded = eligible.service.options.vip_host.as_ref();
    let has_no_process = |name: &NodeName| {
        if *name == config.node || state.cluster.is_heard(name) {
            return false;
        }
        if !config.hellos {
            return is_elected;
        }
        // Hellos do not leave their segment, and with routes they need not even cross that.
        let is_on_link = state
            .cluster
            .node(name)
            .is_some_and(|node| node.addresses.iter().any(|ip| resolver.is_on_link(*ip)));
        records_owner && recorded != Some(&name.0) || is_on_link && (config.arp || !records_owner)
    };
    if let EligibleNodes::Only(nodes) = &eligible.eligible_nodes
        && owns_default_group
        && eligible.placement.restricts_nodes
        && nodes.keys().all(has_no_process)
    {
        let names: Vec<&str> =
            nodes.keys().take(MAX_LISTED_NODES).map(|node| node.0.as_str()).collect();
        let (state, remedy) = match config.hellos {
            true => ("no hellos of kube-vip arrive from", "run kube-vip there"),
            false => (
                "only the holder of the Lease announces, and the holder is not among",
                "turn hellos on",
            ),
        };
        return Some(format!(
            "{state} the nodes of its pods ({}), which externalTrafficPolicy Local needs: {remedy}, move the pods, or \
             use the policy Cluster",
            names.join(", ")
        ));
    }
    let recorded = recorded.map(|name| NodeName(name.clone()));
    let is_unrecorded = owns_default_group && recorded.as_ref().is_none_or(has_no_process);
    match &eligible.placement.group {
        (InterfaceChoice::Named(interface), _) => {
            let is_lost = is_unrecorded || recorded.as_ref() == Some(&config.node);
            let has_no_owner = if records_owner {
                is_lost
            } else {
                owns_default_group && eligible.group.is_none()
            };
            has_no_owner.then(|| {
                format!(
                    "no node is known to have the Ethernet interface {interface} up: create it on the nodes, or correct \
                     the annotation {SERVICE_INTERFACE}"
                )
            })
        }
        (_, GroupIdentity::Lease(lease))
            if records_owner && is_unrecorded && *lease != config.services_lease =>
        {
            Some(format!(
                "no node takes the address while another program holds the Lease {lease}: use another {LEASE_NAME}"
            ))
        }
        _ => None,
    }
}
