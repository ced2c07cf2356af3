//! Warnings about Services. The owner of the default group reports what all nodes know, and the owner of a Service what only it
//! knows.

use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::{NotAnnouncedReason, ServiceWarning, Warnings, add_warning};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::groups::requested_lease;
use crate::planner::ownerless;
use crate::planner::service_eligibility::{ClassifiedServices, eligible_nodes};
use crate::planner::state::PlannerState;
use crate::planner::unannounced::ProbeRule;
use types::annotations::{LOADBALANCER_IPS, SERVICE_INTERFACE};
use types::kubernetes::Service;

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
    if owns_default_group {
        for (service, reason) in &classified.not_announced {
            add(service, &mut not_announced_warning(service, reason, config).into_iter());
        }
        let probe_rule = ProbeRule::new(classified, resolver, planner_state);
        for eligible in classified.announced.iter().chain(&classified.without_endpoints) {
            let in_use = probe_rule.address_in_use(eligible).map(|vip| {
                ServiceWarning::NoAddress(format!(
                    "another host answers for {vip}: use another address"
                ))
            });
            add(eligible.service, &mut in_use.into_iter());
        }
        for (service, warning) in &classified.without_common_node {
            add(service, &mut std::iter::once(warning.clone()));
        }
        for eligible in &classified.without_endpoints {
            let service = eligible.service;
            add(service, &mut std::iter::once(ServiceWarning::NoEndpoints(service.traffic_policy)));
        }
        for eligible in classified.announced.iter().chain(&classified.without_endpoints) {
            add(eligible.service, &mut ignored_request_warnings(eligible).into_iter());
        }
    } else {
        // Other nodes may not know that address, and leave the Service to the nodes of its pods.
        for (service, reason) in &classified.not_announced {
            let is_needed_here = || matches!(eligible_nodes(service, state), Some(EligibleNodes::Only(nodes)) if nodes.contains_key(&config.node));
            if matches!(reason, NotAnnouncedReason::HostAddress(_)) && is_needed_here() {
                add(service, &mut not_announced_warning(service, reason, config).into_iter());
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
        let warnings = [
            unreachable.map(ServiceWarning::NotAnnounced),
            (unknown_node && needs_node).then(|| ServiceWarning::NodeUnknown(config.node.clone())),
        ];
        add(
            eligible.service,
            &mut warnings
                .into_iter()
                .flatten()
                .chain(eligible.contribution.local_warnings.iter().cloned()),
        );
    }
    all
}

/// Returns the warning about a Service that has no address, or may not have it.
fn not_announced_warning(
    service: &Service,
    reason: &NotAnnouncedReason,
    config: &Config,
) -> Option<ServiceWarning> {
    use NotAnnouncedReason as Reason;
    let detail = || reason.explanation(service, &config.class);
    Some(match reason {
        Reason::Ignored | Reason::ForeignClass | Reason::Deleting | Reason::NoEndpoints => {
            return None;
        }
        // Another load balancer serves it.
        Reason::NoAddress if !service.ingress.is_empty() => return None,
        Reason::NoAddress if service.load_balancer_class.is_some() => {
            ServiceWarning::NoAddress(format!(
                "it has no address: see the Events of kube-vip-cloud-provider, which serves a loadBalancerClass only with \
                 KUBEVIP_ENABLE_LOADBALANCERCLASS, or set the annotation {LOADBALANCER_IPS}"
            ))
        }
        Reason::NoAddress => ServiceWarning::NoAddress(format!(
            "it has no address: see the Events of kube-vip-cloud-provider, check that it runs, or set the annotation \
             {LOADBALANCER_IPS}"
        )),
        Reason::AddressMissing(missing) => missing.warning.clone(),
        Reason::AddressInvalid(error) => ServiceWarning::AddressInvalid(error.to_string()),
        Reason::AddressTaken(_) | Reason::HostAddress(_) => ServiceWarning::AddressTaken(detail()),
        Reason::LimitExceeded(_) => ServiceWarning::LimitExceeded(detail()),
        Reason::InterfaceInvalid(_) => ServiceWarning::InterfaceInvalid(detail()),
        Reason::NotAllowed(_) | Reason::PoolsUnreadable(_) => ServiceWarning::NotAllowed(detail()),
        // Usual for a moment after an edit of a pool, so the warning is a delayed one.
        Reason::PoolUnknown(_) => ServiceWarning::NotAnnounced(detail()),
        Reason::ModeUnsupported(mode) => ServiceWarning::ModeUnsupported(*mode),
    })
}

/// Returns what a Service asks for and does not get, although it has an address.
fn ignored_request_warnings(eligible: &EligibleService<'_>) -> Vec<ServiceWarning> {
    let warnings = [
        requested_lease(eligible.service).err().map(ServiceWarning::LeaseNameIgnored),
        eligible.placement.ignored.clone().map(ServiceWarning::AddressShared),
        ignored_interface_warning(eligible),
    ];
    warnings
        .into_iter()
        .flatten()
        .chain(eligible.contribution.request_warnings.iter().cloned())
        .collect()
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
    Some(ServiceWarning::OfFeature { reason: "InterfaceIgnored", message })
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
