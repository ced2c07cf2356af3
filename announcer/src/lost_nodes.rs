//! Runs the avoidance of lost nodes ([`announcer_core::lost_nodes`]).
//!
//! ```text
//!   Nodes, hellos, kube-proxy's mark --> pings --suspect nodes--> planner --their Services--> avoider --> nftables, conntrack, reports
//!                                                                         Pods, handshakes, kube-proxy's view --^
//! ```

mod avoider;
mod kube_proxy;
pub mod metrics;
mod pings;
mod pods;
mod reporter;
mod socket;
pub(crate) mod status;
mod tables;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::lost_nodes::avoider::Avoider;
use crate::lost_nodes::kube_proxy::ViewComparison;
use crate::lost_nodes::metrics::LostNodeMetrics;
use crate::lost_nodes::pings::Pinger;
use crate::lost_nodes::pods::{KnownPods, PodWatch};
use crate::lost_nodes::reporter::Reporter;
use announcer_core::lost_nodes::detector::Reachability;
use announcer_core::lost_nodes::planning::{LostNodesPlan, ping_targets};
use announcer_core::lost_nodes::report::OffReason;
use announcer_core::lost_nodes::view_age::ViewAge;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use shared::tasks::send_if_changed;
use tokio::sync::watch;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let metrics = LostNodeMetrics::register(daemon.registry());
    let config = context.config.planner.clone();
    let Some(cluster) = context.cluster.as_ref().filter(|_| config.services) else { return };
    let namespace = context.config.services_namespace.clone();
    let has_controllers = !config.ingress_controllers.is_empty();
    let plan_rx = daemon.watch_plan_part(|plan, state| {
        if state.common.shutting_down {
            return LostNodesPlan::default();
        }
        plan.features.lost_nodes.clone()
    });
    let (mark_tx, mark_rx) = watch::channel(Err(OffReason::NoProxy));
    if config.avoid_lost_nodes {
        daemon
            .spawn("kube-proxy mode", kube_proxy::watch_mark(context.kube_proxy.clone(), mark_tx));
    }
    let (targets_tx, targets_rx) = watch::channel(Err(OffReason::NoService));
    daemon.add_plan_sink(move |_, state| {
        send_if_changed(&targets_tx, ping_targets(&state.common, &config));
    });
    let (reachability_tx, reachability_rx) = watch::channel(Reachability::default());
    let (off_tx, off_rx) = watch::channel(None);
    let (flows_waiting_tx, flows_waiting_rx) = watch::channel(false);
    let pinger = Pinger {
        clock: context.clock,
        targets_rx,
        mark_rx: mark_rx.clone(),
        heard_rx: context.heard.subscribe(),
        flows_waiting_rx,
        reachability_tx,
        off_tx,
    };
    daemon.spawn("node pings", pinger.run());
    daemon.spawn("lost node reports", context.report_changes(reachability_rx.clone(), to_event));

    let (pods_tx, pods_rx) = watch::channel(KnownPods::default());
    if has_controllers {
        let pods =
            PodWatch { client: cluster.client.clone(), namespace: namespace.clone(), pods_tx };
        daemon.spawn("Pod watch", pods.run(plan_rx.clone(), off_rx.clone()));
    }
    let reporter = Reporter::new(context.recorder.clone(), metrics);
    let applied_rx = reporter.subscribe();
    let avoider = Avoider {
        clock: context.clock,
        plan_rx: plan_rx.clone(),
        mark_rx,
        reachability_rx: reachability_rx.clone(),
        pods_rx: pods_rx.clone(),
        view: context.view.clone(),
        comparison: ViewComparison {
            clock: context.clock,
            view: context.view.clone(),
            client: cluster.client.clone(),
            proxy: context.kube_proxy.clone(),
            age: ViewAge::new(namespace.is_some()),
        },
        flows_waiting_tx,
        reporter,
    };
    daemon.spawn_fallible("lost nodes", avoider.run(context.config.hello.sender.instance.clone()));
    daemon.add_status_part(move |whole| {
        let off = *off_rx.borrow();
        let mut status = status::collect(off, &reachability_rx.borrow(), &applied_rx.borrow());
        if has_controllers {
            let (redirects, problems) = status::redirects(&plan_rx.borrow(), &pods_rx.borrow());
            status.redirects = Some(redirects);
            whole.add_problems(problems);
        }
        whole.lost_nodes = Some(status);
    });
}

fn to_event(reachability: &Reachability) -> Event {
    let suspects = reachability.suspects.keys().cloned().collect();
    Event::Cluster(ClusterEvent::SuspectNodesChanged(suspects))
}
