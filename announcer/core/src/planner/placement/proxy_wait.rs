//! A node adds itself to the next hops of a Service only when its kube-proxy can serve that
//! ([`crate::model::proxy_readiness`]). It waits after its start, and when it gets the first pod of a Service with the policy Local.
//!
//! Elected addresses need no such wait: they do not move to a further pod, and a node that waits for kube-proxy is not healthy.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::proxy_readiness::{
    ProxyHealth, ProxyStart, health_check_listeners, sort_listeners,
};
use crate::model::state::State;
use crate::model::state::cluster::ClusterEvent;
use crate::model::state::health::HealthEvent;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::plan::EndpointChecks;
use crate::planner::state::{Event, Inputs, PlannerState};
use std::collections::BTreeSet;
use types::kubernetes::TrafficPolicy;

/// Returns the waits that `event` starts; it must not be applied yet. Only a new pod starts one, so no edit withdraws a route.
pub(crate) fn started_by(event: &Event, all: &PlannerState, config: &Config) -> Vec<HealthEvent> {
    let cluster = &all.common.cluster;
    let Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)) = event else {
        return Vec::new();
    };
    if !slice.ready_nodes.contains(&config.node.0) || !all.common.is_synced() {
        return Vec::new();
    }
    // A failing kube-proxy fails the health check of every Service, maybe on all nodes, although it may have
    // the rules. So do not wait for it.
    if all.common.health.kube_proxy == ProxyHealth::Failing {
        return Vec::new();
    }
    let Some(service) = cluster.service(&slice.service) else { return Vec::new() };
    if service.traffic_policy != TrafficPolicy::Local
        || service.options.dsr.health_check_port.is_none()
    {
        return Vec::new();
    }
    let before = cluster.ready_endpoints(&service.key);
    if before.is_empty() || before.contains_key(&config.node) {
        return Vec::new();
    }
    let mut vips = all.vips_of(service);
    vips.retain(|vip| {
        let announcement = Announcement::resolve(config, cluster.pools.of(*vip), false);
        announcement.has_routes() && !announcement.has_owner()
    });
    vips.into_iter().map(|vip| HealthEvent::EndpointAwaited(service.key.clone(), vip)).collect()
}

pub(crate) fn plan_checks(state: &State, config: &Config) -> EndpointChecks {
    let mut checks = EndpointChecks::new();
    for (key, vip) in &state.health.awaited_endpoints {
        let mut listeners = Vec::new();
        if let Some(service) = state.cluster.service(key)
            && state.cluster.ready_endpoints(key).contains_key(&config.node)
        {
            listeners = health_check_listeners(service, state, config);
        }
        sort_listeners(&mut listeners, vip.ip());
        checks.insert((key.clone(), *vip), listeners);
    }
    checks
}

/// Sets [`EligibleService::waiting_vips`]. Routers do not look at ports, so a shared address waits for all its Services.
pub(super) fn set_waiting_vips(announced: &mut [EligibleService<'_>], inputs: &Inputs<'_>) {
    let Inputs { state, config, .. } = inputs;
    let health = &state.health;
    let mut waiting = BTreeSet::new();
    for eligible in announced.iter().filter(|eligible| eligible.is_ecmp()) {
        for vip in eligible.own_vips() {
            let is_awaited =
                health.awaited_endpoints.contains(&(eligible.service.key.clone(), vip));
            let may_lack_rules = is_awaited || health.proxy_start != ProxyStart::Over;
            // Without another node, waiting would save no connection.
            if may_lack_rules && has_other_node(eligible.nodes_for(vip), config) {
                waiting.insert(vip);
            }
        }
    }
    for eligible in announced {
        eligible.waiting_vips = eligible.vips().filter(|vip| waiting.contains(vip)).collect();
    }
}

fn has_other_node(eligible: &EligibleNodes, config: &Config) -> bool {
    match eligible {
        EligibleNodes::All | EligibleNodes::Preferred(_) => true,
        EligibleNodes::Only(nodes) => {
            nodes.keys().any(|node| *node != config.node && eligible.may_serve(node))
        }
    }
}
