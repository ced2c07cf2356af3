//! The problem of a Service that has no address, or may not have it.

use crate::model::problems::{NotAnnouncedReason as Cause, ServiceWarning};
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::eligible_nodes;
use crate::planner::placement::unannounced::is_prober_for;
use crate::planner::problems::judgement::{Reporter, ServiceProblem};
use crate::planner::problems::ownerless::has_stopped;
use crate::planner::state::Inputs;
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::{NodeName, Service};
use types::message_formats::NO_ADDRESS_PREFIX;
use types::ready::Ready;
use types::reason::Reason;

/// Returns the problem of `service`, which is not announced for `reason`.
pub(super) fn problem(service: &Service, reason: &Cause, inputs: &Inputs<'_>) -> ServiceProblem {
    let Inputs { all, state, config, .. } = inputs;
    let refusal = ServiceProblem::refusal(reason.label(), reason.problem(service, &config.class));
    let Some(warning) = warning(service, reason, inputs) else { return refusal };
    // Only this node may know that the address has another purpose on this host. Other nodes leave the
    // Service to the nodes of its pods or to the prober, so this node has to warn if it is one of those.
    let has_pod_here = || matches!(eligible_nodes(service, state), Some(EligibleNodes::Only(nodes)) if nodes.contains_key(&config.node));
    let is_left_here = matches!(reason, Cause::HostAddress(_))
        && (has_pod_here() || is_prober_for(service, all, config));
    let reporter = if is_left_here { Reporter::ThisNode } else { Reporter::DefaultGroupOwner };
    ServiceProblem { refusal: refusal.refusal, ..ServiceProblem::dark(warning, reporter) }
}

/// Returns whether another node or program knows better what the condition of `service` has to say.
pub(super) fn leaves_condition(service: &Service, reason: &Cause, inputs: &Inputs<'_>) -> bool {
    let Inputs { state, config, .. } = inputs;
    match reason {
        // Another installation of kube-vip may serve that class.
        Cause::ForeignClass | Cause::NodeAddresses | Cause::Deleting => true,
        // Only this node may have that problem.
        Cause::HostAddress(_) | Cause::PoolUnknown(_) | Cause::PoolsUnreadable(_) => {
            let named = service.options.vip_host.clone().map(NodeName);
            named.is_some_and(|node| node != config.node && !has_stopped(&node, state))
        }
        Cause::Ignored | Cause::NoAddress => service.ready().is_some_and(Ready::is_from_provider),
        _ => false,
    }
}

fn warning(service: &Service, reason: &Cause, inputs: &Inputs<'_>) -> Option<ServiceWarning> {
    let Inputs { state, config, .. } = inputs;
    let detail = || reason.problem(service, &config.class).to_string();
    Some(match reason {
        Cause::Ignored | Cause::ForeignClass | Cause::NodeAddresses | Cause::Deleting => {
            return None;
        }
        Cause::NoEndpoints => ServiceWarning::NoEndpoints(service.traffic_policy),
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
        Cause::AddressInvalid(error) => ServiceWarning::address_invalid(error),
        Cause::AddressTaken(_) | Cause::HostAddress(_) => ServiceWarning::Refused(
            Reason::AddressTaken,
            state.cluster.pools.with_command(&detail(), service),
        ),
        Cause::LimitExceeded(_) => ServiceWarning::Refused(Reason::LimitExceeded, detail()),
        Cause::InterfaceInvalid(_) => ServiceWarning::Refused(Reason::InterfaceInvalid, detail()),
        Cause::NotAllowed(_) | Cause::PoolsUnreadable(_) => {
            ServiceWarning::Refused(Reason::NotAllowed, detail())
        }
        // Usual for a moment after an edit of a pool, so the warning is a delayed one.
        Cause::PoolUnknown(_) => ServiceWarning::NotAnnounced(detail()),
        Cause::ModeUnsupported(_) => ServiceWarning::Refused(Reason::FeatureUnsupported, detail()),
    })
}
