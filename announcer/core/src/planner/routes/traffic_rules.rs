//! Packet filter and conntrack rules that Services request.

use crate::model::traffic_rules::TrafficRules;
use crate::planner::placement::ClassifiedServices;
use crate::planner::placement::groups::PlannedGroups;
use crate::planner::plan::Plan;
use crate::planner::state::Inputs;
use crate::port_filter;
use crate::port_filter::planning::Services;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the rules of the VIPs of the `classified` Services.
pub(crate) fn traffic_rules(
    classified: &ClassifiedServices<'_>,
    inputs: &Inputs<'_>,
) -> TrafficRules {
    let Inputs { state, config, .. } = inputs;
    let ClassifiedServices { announced, not_announced, .. } = classified;
    let services = Services {
        admitted: classified.admitted().collect(),
        others: not_announced.iter().map(|(service, _)| *service).collect(),
    };
    let mut traffic_rules = TrafficRules {
        open_ports: port_filter::planning::open_ports(&services, state, config),
        restricted_ports: port_filter::planning::restricted_ports(&services),
        unconfirmed: port_filter::planning::unconfirmed_vips(&services, config),
        ..TrafficRules::default()
    };
    for eligible in announced.iter().filter(|eligible| eligible.announcement().is_announced()) {
        if eligible.service.options.flush_conntrack {
            traffic_rules.flush_conntrack.extend(eligible.own_vips());
        }
        if config.keep_connections && eligible.announcement().is_routed() {
            for vip in eligible.own_vips() {
                let is_here = eligible.is_routed_here(vip, state, config)
                    && !eligible.should_drain(vip, state);
                *traffic_rules.routed.entry(vip).or_default() |= is_here;
            }
        }
    }
    traffic_rules
}

/// Brings the uplinks in `rules` up to date, for a node with these VIP `groups` and the BGP peers of `plan`.
pub(crate) fn set_uplinks(
    rules: &mut Arc<TrafficRules>,
    groups: &PlannedGroups,
    plan: &Plan,
    inputs: &Inputs<'_>,
) {
    let Inputs { state, config, .. } = inputs;
    let mut uplinks = BTreeSet::new();
    if !rules.restricted_ports.is_empty() {
        let with_vips = groups.by_interface.keys().chain(&config.services_interface);
        let peers = Vec::from_iter(plan.routing.peers.iter().map(|peer| peer.name.clone()));
        uplinks = port_filter::planning::uplinks(with_vips, &peers, state, config);
    }
    if rules.uplinks != uplinks {
        Arc::make_mut(rules).uplinks = uplinks;
    }
}
