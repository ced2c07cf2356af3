//! Finds the Services that would not stay as they are under MetalLB. The answer comes from the real plan.

use super::messages::Messages;
use crate::reconcile::reconcile;
use crate::report::explain::explain_choice;
use crate::report::snapshot::Snapshot;
use crate::state::IpamState;
use crate::state::event::Event;
use crate::state::known_service::requested_vips;
use crate::state::request::has_metallb_annotation;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Service, ServiceType};
use types::pools::Pools;
use types::text::short_list;

/// Adds a warning for each such Service, if the ConfigMap had this `data`.
pub(super) fn report_changes(
    data: &BTreeMap<String, String>,
    snapshot: Snapshot,
    messages: &mut Messages,
) {
    for event in &snapshot.events {
        if let Event::PoolsChanged(Some(existing)) = event
            && !existing.is_empty()
            && existing != data
        {
            messages.warn(format!(
                "the ConfigMap of kube-vip exists already, with the keys {}; copy what you still need into the output",
                short_list(existing.keys())
            ));
        }
    }
    let mut ipam = snapshot.into_state(Some(data));
    reconcile(&mut ipam);
    let Some(pools) = &ipam.pools else { return };
    for (key, known) in &ipam.services {
        if let Some(change) = describe_change(&ipam, pools, &known.service) {
            messages.warn(format!("Service {key} {change}"));
        }
    }
}

fn describe_change(ipam: &IpamState, pools: &Pools, service: &Service) -> Option<String> {
    if service.kind != ServiceType::LoadBalancer
        || service.deleting
        || service.options.is_cloud_control_plane
    {
        return None;
    }
    let before: BTreeSet<Vip> =
        service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok()).collect();
    if !ipam.is_managed(service) {
        return describe_other_class(pools, service, &before);
    }
    let choice = explain_choice(ipam, pools, service);
    let after: BTreeSet<Vip> = requested_vips(&choice.addresses).collect();
    let old = short_list(&before);
    let new = short_list(&choice.addresses);
    if choice.addresses.is_empty() {
        if before.is_empty() {
            return Some(format!("would get no address, because {}", choice.reason));
        }
        return Some(format!("would lose {old}, because {}", choice.reason));
    }
    if !before.is_empty() && before != after {
        return Some(format!("would change from {old} to {new}"));
    }
    if after.iter().any(|vip| pools.named_covering(*vip).is_none()) {
        return Some(format!(
            "requests {new} outside all pools; MetalLB refuses that, but kube-vip would announce it"
        ));
    }
    // A manifest has neither UID nor status, so it does not tell whether the Service waits.
    if before.is_empty() && !service.uid.is_empty() {
        return Some(format!("has no address, and would get {new}"));
    }
    let warning = ipam.plan.unmet_requests.get(&service.key)?;
    Some(format!("would get a Warning Event: {warning}"))
}

/// Returns `None` for a Service of another load balancer.
fn describe_other_class(
    pools: &Pools,
    service: &Service,
    addresses: &BTreeSet<Vip>,
) -> Option<String> {
    let class = service.load_balancer_class.as_deref();
    let is_of_metallb = has_metallb_annotation(service)
        || class.is_some_and(|class| class.contains("metallb"))
        || addresses.iter().any(|vip| pools.named_covering(*vip).is_some());
    if !is_of_metallb {
        return None;
    }
    Some(match class {
        Some(class) => format!(
            "would not be served, because it has loadBalancerClass {class}; give both programs that class, \
             as docs/guides/migrate-from-metallb.md shows"
        ),
        None => "would not be served, because it has no loadBalancerClass; unset KUBEVIP_ENABLE_LOADBALANCERCLASS"
            .to_owned(),
    })
}
