//! Warnings about Services. The owner of the default group reports what all nodes know, and the owner of a Service what only it
//! knows.

use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, ProbedBy};
use crate::model::interface_resolver::{InterfaceChoice, InterfaceResolver};
use crate::model::problems::{
    ENDPOINTS_FORBIDDEN, NotAnnouncedReason, ServiceWarning, Warnings, add_warning,
};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::groups::requested_lease;
use crate::planner::service_eligibility::{ClassifiedServices, eligible_nodes};
use crate::planner::service_warnings::missing_pod_on_owner;
use crate::planner::state::PlannerState;
use crate::planner::subnet_warnings::{missing_subnet_warning, subnet_warnings};
use crate::planner::unannounced::{ProbeRule, is_prober_for, occupied_routed_vip};
use crate::planner::{disputed, ownerless};
use crate::port_filter;
use types::address::Vip;
use types::annotations::{LOADBALANCER_IPS, SERVICE_INTERFACE};
use types::kubernetes::Service;
use types::message_formats::NO_ADDRESS_PREFIX;
use types::ready::occupied_message;
use types::reason::Reason;

/// Number of the nodes that say so if none has the interface for Services. More would only write the same.
const MAX_REPORTING_NODES: usize = 10;

/// Returns the warnings that this node has to report.
pub(super) fn warnings(
    classified: &ClassifiedServices<'_>,
    owns_default_group: bool,
    resolver: &InterfaceResolver<'_>,
    planner_state: &PlannerState,
    config: &Config,
) -> Warnings {
    let state = &planner_state.common;
    let mut all = Warnings::new();
    let mut add = |service, warnings: &mut dyn Iterator<Item = ServiceWarning>| {
        warnings.for_each(|warning| add_warning(&mut all, service, warning));
    };
    let probe_rule = ProbeRule::new(classified, resolver, planner_state, config);
    if owns_default_group {
        for (service, reason) in &classified.not_announced {
            let Some(warning) = not_announced_warning(service, reason, state, config) else {
                continue;
            };
            add(service, &mut std::iter::once(warning).chain(misspelt_annotation_warning(service)));
        }
        for eligible in classified.announced.iter().chain(&classified.without_endpoints) {
            let in_use = in_use_warning(eligible, &probe_rule, state);
            let anycast = classified.partly_occupied.get(&eligible.service.key).cloned();
            add(eligible.service, &mut in_use.into_iter().chain(anycast));
        }
        for (key, warnings) in &classified.without_common_node {
            add(state.cluster.service(key).unwrap(), &mut warnings.iter().cloned());
        }
        for eligible in &classified.without_endpoints {
            let service = eligible.service;
            add(service, &mut std::iter::once(ServiceWarning::NoEndpoints(service.traffic_policy)));
        }
        for eligible in classified.announced.iter().chain(&classified.without_endpoints) {
            add(eligible.service, &mut ignored_request_warnings(eligible).into_iter());
        }
    } else {
        // Only this node may know that the address has another purpose on this host. Other nodes leave the
        // Service to the nodes of its pods or to the prober, so this node has to warn if it is one of those.
        for (service, reason) in &classified.not_announced {
            let is_needed_here = || matches!(eligible_nodes(service, state), Some(EligibleNodes::Only(nodes)) if nodes.contains_key(&config.node));
            if matches!(reason, NotAnnouncedReason::HostAddress(_))
                && (is_needed_here() || is_prober_for(service, planner_state, config))
            {
                let warning = not_announced_warning(service, reason, state, config);
                add(service, &mut warning.into_iter());
            }
        }
        for eligible in &classified.without_endpoints {
            if eligible.probed_by == ProbedBy::ThisNode {
                let warning = in_use_warning(eligible, &probe_rule, state);
                add(eligible.service, &mut warning.into_iter());
            }
        }
    }
    if let Some(detail) = missing_default_interface(resolver, state, config) {
        for eligible in classified.announced.iter().chain(&classified.without_endpoints) {
            if eligible.placement.group.0 == InterfaceChoice::Default
                && is_left_unexplained(eligible.service, &detail, config)
            {
                add(
                    eligible.service,
                    &mut std::iter::once(ServiceWarning::NotAnnounced(detail.clone())),
                );
            }
        }
    }
    let by_group = ownerless::reasons_by_group(
        &classified.announced,
        owns_default_group,
        resolver,
        state,
        config,
    );
    for eligible in &classified.announced {
        let is_owner = eligible
            .group
            .as_ref()
            .is_some_and(|(name, id)| state.ownership.owned_group(name, *id).is_some());
        let unreachable = match is_owner {
            true => local_unreachable_reason(eligible, state, config),
            false => ownerless::reason(eligible, owns_default_group, resolver, state, config)
                .or_else(|| by_group.get(&eligible.placement.group).cloned()),
        };
        let unknown_node = owns_default_group && state.cluster.is_unknown_node(&config.node);
        let needs_node = matches!(eligible.eligible_nodes, EligibleNodes::Only(_));
        let is_responsible = if eligible.has_owner() { is_owner } else { owns_default_group };
        let features = &planner_state.features;
        let warnings = [
            unreachable.map(ServiceWarning::NotAnnounced),
            disputed::warning(eligible, state),
            occupied_routed_vip(eligible, state)
                .map(|vip| conflict_warning(eligible.service, vip, state)),
            missing_right_warning(eligible.service, state).filter(|_| is_responsible),
            missing_pod_on_owner(eligible, state)
                .filter(|_| is_responsible)
                .map(ServiceWarning::NotAnnounced),
            is_responsible
                .then(|| features.bgp_sessions.missing_route(eligible, state, config))
                .flatten(),
            is_owner.then(|| missing_subnet_warning(eligible, planner_state, config)).flatten(),
            (unknown_node && needs_node).then(|| ServiceWarning::NodeUnknown(config.node.clone())),
        ];
        add(eligible.service, &mut warnings.into_iter().flatten());
        if is_owner {
            add(eligible.service, &mut subnet_warnings(eligible, planner_state).into_iter());
        }
        add(eligible.service, &mut eligible.contribution.local_warnings.iter().cloned());
    }
    all
}

/// Returns the warning about an address that another host has, and that no node was about to announce.
fn in_use_warning(
    eligible: &EligibleService<'_>,
    rule: &ProbeRule<'_>,
    state: &State,
) -> Option<ServiceWarning> {
    let vip = rule.address_in_use(eligible)?;
    if occupied_routed_vip(eligible, state).is_some() {
        return None;
    }
    let message = state.cluster.pools.with_command(&occupied_message(vip), eligible.service);
    Some(ServiceWarning::NoAddress(message))
}

/// Returns the warning about a new address that another host has, by which the cloud provider replaces it.
pub(super) fn conflict_warning(service: &Service, vip: Vip, state: &State) -> ServiceWarning {
    let message = format!("{}, or remove it from that host", occupied_message(vip));
    let message = state.cluster.pools.with_command(&message, service);
    ServiceWarning::OfFeature { reason: Reason::AddressConflict, message }
}

/// Returns the warning about a Service that has no address, or may not have it.
pub(super) fn not_announced_warning(
    service: &Service,
    reason: &NotAnnouncedReason,
    state: &State,
    config: &Config,
) -> Option<ServiceWarning> {
    use NotAnnouncedReason as Cause;
    let detail = || reason.problem(service, &config.class).to_string();
    Some(match reason {
        Cause::Ignored
        | Cause::ForeignClass
        | Cause::NodeAddresses
        | Cause::Deleting
        | Cause::NoEndpoints => {
            return None;
        }
        // Another load balancer serves it.
        Cause::NoAddress if !service.ingress.is_empty() => return None,
        Cause::NoAddress if service.load_balancer_class.is_some() => {
            ServiceWarning::NoAddress(format!(
                "{NO_ADDRESS_PREFIX}see the Events of kube-vip-cloud-provider, which serves a loadBalancerClass only with \
                 KUBEVIP_ENABLE_LOADBALANCERCLASS, or set the annotation {LOADBALANCER_IPS}"
            ))
        }
        Cause::NoAddress => ServiceWarning::NoAddress(format!(
            "{NO_ADDRESS_PREFIX}see the Events of kube-vip-cloud-provider, check that it runs, or set the annotation \
             {LOADBALANCER_IPS}"
        )),
        Cause::AddressMissing(missing) => missing.warning.clone(),
        Cause::AddressInvalid(error) => ServiceWarning::AddressInvalid(error.to_string()),
        Cause::AddressTaken(_) | Cause::HostAddress(_) => {
            ServiceWarning::AddressTaken(state.cluster.pools.with_command(&detail(), service))
        }
        Cause::LimitExceeded(_) => ServiceWarning::LimitExceeded(detail()),
        Cause::InterfaceInvalid(_) => ServiceWarning::InterfaceInvalid(detail()),
        Cause::NotAllowed(_) | Cause::PoolsUnreadable(_) => ServiceWarning::NotAllowed(detail()),
        // Usual for a moment after an edit of a pool, so the warning is a delayed one.
        Cause::PoolUnknown(_) => ServiceWarning::NotAnnounced(detail()),
        Cause::ModeUnsupported(mode) => ServiceWarning::ModeUnsupported(*mode),
    })
}

/// Returns what a Service asks for and does not get, although it has an address.
pub(super) fn ignored_request_warnings(eligible: &EligibleService<'_>) -> Vec<ServiceWarning> {
    let warnings = [
        misspelt_annotation_warning(eligible.service),
        requested_lease(eligible.service).err().map(ServiceWarning::LeaseNameIgnored),
        eligible.placement.ignored.clone().map(ServiceWarning::AddressShared),
        ignored_interface_warning(eligible),
        port_filter::planning::limit_warning(eligible.service),
    ];
    warnings
        .into_iter()
        .flatten()
        .chain(eligible.contribution.request_warnings.iter().cloned())
        .collect()
}

/// Returns the warning for a Service that needs a pod on its node, while the role hides where its pods are.
pub(super) fn missing_right_warning(service: &Service, state: &State) -> Option<ServiceWarning> {
    if !state.cluster.lacks_right_for(service) {
        return None;
    }
    Some(ServiceWarning::OfFeature {
        reason: Reason::MissingRights,
        message: ENDPOINTS_FORBIDDEN.to_owned(),
    })
}

fn misspelt_annotation_warning(service: &Service) -> Option<ServiceWarning> {
    let message = service.options.misspelt_annotation.as_deref()?.to_owned();
    Some(ServiceWarning::OfFeature { reason: Reason::UnknownAnnotation, message })
}

/// Returns what this node says if it lacks the interface for Services. No node owns the default group if all do.
fn missing_default_interface(
    resolver: &InterfaceResolver<'_>,
    state: &State,
    config: &Config,
) -> Option<String> {
    let error = resolver.interface(&InterfaceChoice::Default).err()?;
    let mut first_nodes = state.cluster.nodes().take(MAX_REPORTING_NODES);
    // Without the status, nothing shows whether another node announces a Service.
    if !config.update_status || !first_nodes.any(|node| node.name == config.node) {
        return None;
    }
    // Without the name of the node, so that all with the same problem agree.
    Some(format!("no node announces it, and at least one reports: {error}"))
}

/// Returns whether no node has announced `service`, or has given another reason than `detail`.
fn is_left_unexplained(service: &Service, detail: &str, config: &Config) -> bool {
    match service.ready() {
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
fn local_unreachable_reason(
    eligible: &EligibleService<'_>,
    state: &State,
    config: &Config,
) -> Option<String> {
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
