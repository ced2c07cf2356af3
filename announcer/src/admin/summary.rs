//! The page `/summary`.

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::model::neighbors::unheard_neighbors;
use announcer_core::model::problems::{ENDPOINTS_FORBIDDEN, NodeError};
use announcer_core::model::state::State;
use announcer_core::planner::Plan;
use shared::http_admin::StatusHandler;
use std::sync::Arc;
use types::node_summary::NodeSummary;
use types::placement::settings::ServiceSettings;

pub(super) fn register(context: &Context, daemon: &mut Daemon) {
    let config = context.config.planner.clone();
    let services = config.services.then(|| ServiceSettings {
        is_guess: false,
        class: config.class.clone(),
        followed_classes: config.followed_classes.clone(),
        namespace: context.config.services_namespace.clone().unwrap_or_default(),
        leaves_status: !config.update_status,
        modes: config.modes(),
        tenant_isolation: config.tenant_pools.is_some(),
        config_map: config.pools_config_map.to_string(),
    });
    let control_plane = config.control_plane.is_some();
    let hello_port = context.config.hello.port;
    let installed_rx = context.installed.subscribe();
    let unheard_rx =
        daemon.watch_plan_part(move |_, state| unheard_neighbors(&state.common, &config));
    let warnings_rx = daemon.watch_plan_part(|plan, state| warnings(plan, &state.common));
    let page: StatusHandler = Arc::new(move |_client| {
        let installed = Arc::clone(&installed_rx.borrow());
        let vips = installed.values().flat_map(|on_interface| &on_interface.vips);
        let summary = NodeSummary {
            services: services.clone(),
            control_plane,
            addresses: vips.map(|vip| vip.ip()).collect(),
            unheard_neighbors: unheard_rx.borrow().clone(),
            hello_port,
            warnings: warnings_rx.borrow().clone(),
        };
        Box::pin(async move { serde_json::to_string(&summary).map_err(|error| error.to_string()) })
    });
    daemon.endpoints.pages.insert("/summary", page);
}

/// Returns the faults of this node that do not keep it from being ready, so that nothing else shows them.
fn warnings(plan: &Plan, state: &State) -> Vec<String> {
    let mut warnings = Vec::new();
    for error in &plan.report.node_errors {
        if matches!(
            error,
            NodeError::TenantPoolsMissing(_) | NodeError::ForeignControlPlaneAddress(..)
        ) {
            warnings.push(error.to_string());
        }
    }
    let cluster = &state.cluster;
    if cluster.endpoints_forbidden()
        && cluster.services().any(|service| cluster.lacks_right_for(service))
    {
        warnings.push(ENDPOINTS_FORBIDDEN.to_owned());
    }
    // A host that does not run this program cannot name itself.
    for vip in state.control_plane.iter().flatten() {
        if state.ownership.has_conflict(*vip) {
            warnings.push(format!(
                "another host answers for the control-plane address {vip}: remove it there; the log of kube-vip has its MAC address"
            ));
        }
    }
    warnings
}
