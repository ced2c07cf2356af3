//! In a cluster: the connection to the API server, the watches, and the labels of this Node.

use crate::config::{DaemonConfig, Mode};
use crate::context::Context;
use crate::daemon::Daemon;
use crate::k8s::cluster_id::ClusterIdTask;
use crate::k8s::control_plane_lease::ControlPlaneLease;
use crate::k8s::node_labels::run_node_labeler;
use crate::k8s::node_name::correct_node_name;
use crate::k8s::nodes::{NodeNeeds, NodeScope, watch_nodes};
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use crate::k8s::watch::{WatchOutputs, cluster_watches};
use crate::net::link_monitor::list_vips;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use futures::FutureExt;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{self, KubeConnection};

/// Connects to the API server, and corrects the name of this node; `None` outside a cluster. With a control-plane VIP it does
/// not wait for a server: the VIP is needed before any runs.
pub(crate) async fn connect(
    config: &mut DaemonConfig,
    daemon: &mut Daemon,
) -> anyhow::Result<Option<KubeConnection>> {
    let requests = ApiRequestMetrics::register(daemon.registry());
    let mut connection = match (&config.mode, &config.planner.control_plane) {
        (Mode::Standalone(_), _) => return Ok(None),
        (Mode::Cluster, Some(_)) => {
            kube_client::connect_lazily(&config.kubeconfig_search, &requests)
        }
        (Mode::Cluster, None) => kube_client::connect(&config.kubeconfig_search, &requests).await?,
    };
    if !config.load_balancers.is_empty() {
        // The load balancer needs the addresses of the API servers even where the client does not.
        connection.servers.get_or_insert_default();
    }
    correct_node_name(&connection.client, config, list_vips()).await;
    Ok(Some(connection))
}

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let Some(connection) = &context.cluster else { return };
    let (client, config) = (&connection.client, &context.config.planner);
    let cluster_id = ClusterIdTask::new(
        client.clone(),
        context.config.election.clone(),
        context.heard.subscribe(),
        context.cluster_id.clone(),
    );
    let unwatched = UnwatchedAddresses::new(client, config, context.installed.subscribe());
    let this_node = config.node.clone();
    let nodes = NodeNeeds {
        scope: NodeScope::for_config(config),
        this_node: config.node.clone(),
        lease_owner: context.lease_owner.clone(),
        labels_rx: daemon
            .watch_plan_part(move |_, state| state.common.cluster.needs_all_nodes(&this_node)),
    };
    for (name, watch) in cluster_watches(
        connection,
        &context.config,
        watch_nodes(nodes, unwatched, context.events_tx.clone()).boxed(),
        cluster_id,
        WatchOutputs { events_tx: context.events_tx.clone(), view: context.view.clone() },
    ) {
        daemon.spawn(name, watch);
    }
    if let Some(lease) = ControlPlaneLease::new(config)
        && config.control_plane_sharing.is_some()
    {
        let is_needed_rx =
            daemon.watch_plan_part(|plan, _| plan.features.follows_control_plane_lease);
        let reader = lease.follow(client.clone(), is_needed_rx, context.events_tx.clone());
        daemon.spawn("Lease of the control plane", reader);
    }
    daemon.spawn(
        "heard nodes",
        context.report_changes(context.heard.subscribe(), |heard| {
            Event::Cluster(ClusterEvent::HeardNodesChanged(heard.interfaces_by_node.clone()))
        }),
    );
    let labels_rx = daemon.watch_plan_part(|plan, _| plan.writes.label_changes.clone());
    let labeler =
        run_node_labeler(client.clone(), context.recorder.clone(), config.node.clone(), labels_rx);
    daemon.spawn("Node labels", labeler);
}
