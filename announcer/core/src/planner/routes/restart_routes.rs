//! Finds the routes that a node keeps while only kube-vip restarts. Each change of the next hops makes a router distribute
//! connections anew, and outside a ring that resets them.

use crate::model::announcement::Announcement;
use crate::planner::placement::classify_services;
use crate::planner::plan::{Plan, RestartRoutes};
use crate::planner::state::Inputs;
use types::address::Vip;
use types::kubernetes::{NodeHealth, Role};

/// Returns the routes that stay for the last `plan` of a process, which advertises these `control_plane` addresses. It looks at all Services.
pub(crate) fn find(plan: &Plan, control_plane: &[Vip], inputs: &Inputs<'_>) -> RestartRoutes {
    let Inputs { all, state, config, .. } = inputs;
    let mut kept = RestartRoutes::default();
    let Some(scope) = all.restart else { return kept };
    // An owner, and an address on an interface, must stay only together with the route.
    let routers_keep_routes = all.features.bgp_sessions.all_keep_routes();
    let stays_whole = |announcement: &Announcement| {
        routers_keep_routes
            && announcement.bgp
            && announcement.is_routed()
            && !announcement.routing_table
            && !announcement.cloud
    };

    // The kubelet reports a node as not ready before it stops the pods for a shutdown.
    if state.cluster.node(&config.node).is_some_and(|node| node.health >= NodeHealth::FAILING) {
        return kept;
    }
    if config.services && !plan.incomplete {
        let classified = classify_services(state.cluster.services(), inputs);
        for eligible in classified.announced.iter().filter(|eligible| eligible.is_ecmp()) {
            let served = eligible.own_vips().filter(|vip| {
                eligible.is_routed_here(*vip, state, config) && !eligible.should_drain(*vip, state)
            });
            kept.vips.extend(served);
        }
    }

    let keeps_control_plane =
        scope.has_control_plane && stays_whole(&Announcement::by_settings(config));
    let elects_control_plane =
        config.control_plane.as_ref().is_some_and(|settings| settings.leader_election);
    if keeps_control_plane && !elects_control_plane {
        kept.vips.extend(control_plane);
    }

    for (id, group) in plan.election.vip_groups.values().flat_map(|groups| groups.iter()) {
        let may_stay = match group.role {
            Role::ControlPlane => keeps_control_plane && elects_control_plane,
            Role::Services => group.vips.iter().all(|vip| {
                stays_whole(&Announcement::resolve(config, state.cluster.pools.of(*vip), false))
            }),
        };
        if scope.has_elected_groups && may_stay && !group.vips.is_empty() {
            kept.groups.insert(*id, group.vips.clone());
        }
    }
    kept
}
