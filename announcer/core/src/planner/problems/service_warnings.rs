//! Checks and texts of single warnings. `problems.rs` decides their order, and who reports them.

use crate::model::eligible_service::EligibleService;
use crate::model::problems::{ENDPOINTS_FORBIDDEN, ServiceWarning};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::groups::requested_lease;
use crate::planner::state::Inputs;
use crate::port_filter;
use types::address::Vip;
use types::annotations::SERVICE_INTERFACE;
use types::kubernetes::Service;
use types::ready::occupied_message;
use types::reason::{Impact, Reason};

/// Returns the warning about an address that another host has, and that no node was about to announce.
pub(super) fn in_use(service: &Service, vip: Vip, state: &State) -> ServiceWarning {
    ServiceWarning::NoAddress(state.cluster.pools.with_command(&occupied_message(vip), service))
}

/// Returns the warning about a new address that another host has, by which the cloud provider replaces it.
pub(super) fn conflict(service: &Service, vip: Vip, state: &State) -> ServiceWarning {
    let message = format!("{}, or remove it from that host", occupied_message(vip));
    let message = state.cluster.pools.with_command(&message, service);
    ServiceWarning::OfFeature { reason: Reason::AddressConflict, message }
}

/// Returns what a Service asks for and does not get, although it has an address; the worst first.
pub(super) fn ignored_requests(eligible: &EligibleService<'_>) -> Vec<ServiceWarning> {
    let warnings = [
        misspelt_annotation(eligible.service),
        requested_lease(eligible.service).err().as_deref().map(ServiceWarning::lease_name_ignored),
        eligible.placement.ignored.as_ref().map(|detail| ServiceWarning::OfFeature {
            reason: Reason::AddressShared,
            message: format!("ignoring {detail}"),
        }),
        ignored_interface_warning(eligible),
        port_filter::planning::limit_warning(eligible.service),
    ];
    let mut warnings: Vec<_> = warnings.into_iter().flatten().collect();
    warnings.extend(eligible.contribution.request_warnings.iter().cloned());
    warnings.sort_by_key(|warning| Impact::of(warning.reason()));
    warnings
}

/// Returns the warning for a Service that needs a pod on its node, while the role hides where its pods are.
pub(super) fn missing_right(service: &Service, state: &State) -> Option<ServiceWarning> {
    if !state.cluster.lacks_right_for(service) {
        return None;
    }
    Some(ServiceWarning::OfFeature {
        reason: Reason::MissingRights,
        message: ENDPOINTS_FORBIDDEN.to_owned(),
    })
}

pub(super) fn misspelt_annotation(service: &Service) -> Option<ServiceWarning> {
    let message = service.options.misspelt_annotation.as_deref()?.to_owned();
    Some(ServiceWarning::OfFeature { reason: Reason::UnknownAnnotation, message })
}

fn ignored_interface_warning(eligible: &EligibleService<'_>) -> Option<ServiceWarning> {
    let pool = eligible.announcement().pool_with_interface()?;
    if eligible.service.interface.as_ref()?.trim().is_empty() {
        return None;
    }
    let message = format!(
        "ignoring {SERVICE_INTERFACE}, because the pool {} decides the interface: remove the annotation",
        pool.name
    );
    Some(ServiceWarning::OfFeature { reason: Reason::InterfaceIgnored, message })
}

/// Returns why clients do not reach a Service that this node owns.
pub(super) fn unreachable_on_owner(
    eligible: &EligibleService<'_>,
    inputs: &Inputs<'_>,
) -> Option<String> {
    let Inputs { state, config, .. } = inputs;
    let (node, (interface, _)) = (&config.node, eligible.group.as_ref()?);
    if eligible.eligible_nodes.health_of(node).is_none() {
        return Some(format!(
            "its address is on node {node} for another Service, and externalTrafficPolicy Local \
             needs a pod there: run a pod on {node}, set externalTrafficPolicy to Cluster, or use \
             another address"
        ));
    }
    let is_missing = |vip: &_| {
        eligible.announcement().layer2
            && !state.ownership.is_announced(interface, *vip)
            && !state.network.has_ipv6(interface)
    };
    let vip = eligible.vips().filter(|vip| vip.ip().is_ipv6()).find(is_missing)?;
    Some(format!(
        "{vip} cannot be configured, because {interface} of node {node} has no IPv6: enable it, or use IPv4"
    ))
}

/// Returns why clients do not reach a Service with policy Local on the control-plane address.
pub(super) fn missing_pod_on_owner(
    eligible: &EligibleService<'_>,
    state: &State,
) -> Option<String> {
    if !eligible.announcement().by_control_plane {
        return None;
    }
    let EligibleNodes::Only(nodes) = &eligible.eligible_nodes else { return None };
    let owner = state.cluster.addresses.control_plane_record.owner.as_ref()?;
    if nodes.contains_key(owner) {
        return None;
    }
    Some(format!(
        "the control-plane address is on node {owner}, and externalTrafficPolicy Local needs a \
         ready pod there: run one on each control plane, or set externalTrafficPolicy to Cluster"
    ))
}

/// Returns the warning for a Service that needs a pod on its node, while no Node has the name of this one.
pub(super) fn unknown_node(
    eligible: &EligibleService<'_>,
    inputs: &Inputs<'_>,
) -> Option<ServiceWarning> {
    let Inputs { state, config, .. } = inputs;
    let needs_node = matches!(eligible.eligible_nodes, EligibleNodes::Only(_));
    if !needs_node || !state.cluster.is_unknown_node(&config.node) {
        return None;
    }
    let message = format!(
        "not announced by {}: the cluster has no Node of that name, and externalTrafficPolicy Local needs a pod on the \
         node; set vip_nodename on that host to the name of its Node",
        config.node
    );
    Some(ServiceWarning::OfFeature { reason: Reason::NodeUnknown, message })
}

pub(super) fn undone(service: &Service, state: &State) -> Option<ServiceWarning> {
    let message = "another program keeps undoing what kube-vip writes on it, such as a second load balancer: remove that one, \
                   or give each its own loadBalancerClass; \"kubectl get --show-managed-fields\" names it";
    let warning =
        || ServiceWarning::OfFeature { reason: Reason::UpdateUndone, message: message.to_owned() };
    state.cluster.undone_services.contains(&service.key).then(warning)
}
