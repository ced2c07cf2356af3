//! Runs the avoidance of lost nodes ([`announcer_core::lost_nodes`]).
//!
//! ```text
//!   Nodes, hellos, kube-proxy's mark --> pings --lost nodes--> planner --rules--> nftables, conntrack, reports
//! ```

mod kube_proxy;
pub mod metrics;
mod pings;
mod reporter;
mod socket;
pub(crate) mod status;
mod tables;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::lost_nodes::kube_proxy::MarkReceiver;
use crate::lost_nodes::metrics::LostNodeMetrics;
use crate::lost_nodes::pings::Pinger;
use crate::lost_nodes::reporter::Reporter;
use crate::lost_nodes::tables::Tables;
use announcer_core::lost_nodes::avoidance::Avoidance;
use announcer_core::lost_nodes::detector::Reachability;
use announcer_core::lost_nodes::planning::{LostNodesPlan, ping_targets};
use announcer_core::lost_nodes::report::OffReason;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use shared::clock::{Clock, sleep_until};
use shared::tasks::send_if_changed;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let metrics = LostNodeMetrics::register(daemon.registry());
    let config = context.config.planner.clone();
    if context.cluster.is_none() || !config.services {
        return;
    }
    let clock = context.clock;
    let (mark_tx, mark_rx) = watch::channel(Err(OffReason::NoProxy));
    if config.avoid_lost_nodes {
        daemon.spawn("kube-proxy mode", kube_proxy::watch_mark(mark_tx));
    }
    let (targets_tx, targets_rx) = watch::channel(Err(OffReason::NoService));
    daemon.add_plan_sink(move |_, state| {
        send_if_changed(&targets_tx, ping_targets(&state.common, &config));
    });
    let (reachability_tx, reachability_rx) = watch::channel(Reachability::default());
    let (off_tx, off_rx) = watch::channel(None);
    let pinger = Pinger {
        clock,
        targets_rx,
        mark_rx: mark_rx.clone(),
        heard_rx: context.heard.subscribe(),
        reachability_tx,
        off_tx,
    };
    daemon.spawn("node pings", pinger.run());
    daemon.spawn("lost node reports", context.report_changes(reachability_rx.clone(), to_event));

    let reporter = Reporter::new(context.recorder.clone(), metrics);
    let applied_rx = reporter.subscribe();
    daemon.add_status_part(move |whole| {
        let off = *off_rx.borrow();
        whole.lost_nodes =
            Some(status::collect(off, &reachability_rx.borrow(), &applied_rx.borrow()));
    });
    let plan_rx = daemon.watch_plan_part(|plan, state| {
        if state.common.shutting_down {
            return LostNodesPlan::default();
        }
        plan.lost_nodes.clone()
    });
    let instance = context.config.hello.sender.instance.clone();
    daemon.spawn_fallible("lost nodes", apply_plans(clock, instance, plan_rx, mark_rx, reporter));
}

fn to_event(reachability: &Reachability) -> Event {
    Event::Cluster(ClusterEvent::LostNodesChanged(reachability.lost.clone()))
}

/// Gives the kernel the rules of each plan. That may wait for seconds, so it is done on another thread.
async fn apply_plans(
    clock: Clock,
    instance: String,
    mut plan_rx: watch::Receiver<LostNodesPlan>,
    mut mark_rx: MarkReceiver,
    mut reporter: Reporter,
) -> anyhow::Result<()> {
    let mut tables = spawn_blocking(move || Tables::new(&instance)).await?;
    let mut avoidance = Avoidance::default();
    loop {
        let ends_at = avoidance.next_timeout().map(|time| clock.instant(time));
        tokio::select! {
            Ok(()) = plan_rx.changed() => {}
            Ok(()) = mark_rx.changed() => {}
            () = sleep_until(ends_at) => {}
            () = sleep_until(tables.next_timeout()) => {}
        }
        let mut plan = plan_rx.borrow_and_update().clone();
        let mark = *mark_rx.borrow_and_update();
        if mark.is_err() {
            plan = LostNodesPlan::default();
        }
        let rules = avoidance.update(clock.now(), &plan.services);
        let sync = move || {
            tables.sync(rules, mark.unwrap_or_default());
            tables
        };
        tables = spawn_blocking(sync).await?;
        reporter.update(avoidance.nodes(), tables.problem(), plan.writes_events);
    }
}
