//! Watches kube-proxy on this host. [`announcer_core::health::kube_proxy`] has the rules.

pub(crate) mod endpoints;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::reason::ReasonReporter;
use crate::net::kube_proxy::{HEALTH_PORT, KubeProxy, listens_on_any};
use crate::timer::Ticker;
use announcer_core::health::kube_proxy::{ProxyMonitor, is_before_first_sync};
use announcer_core::model::announcement::Announcement;
use announcer_core::model::config::Config;
use announcer_core::model::proxy_readiness::{ProxyHealth, ProxyStart, proxy_addresses};
use announcer_core::model::state::State;
use announcer_core::model::state::health::{HealthEvent, Need};
use announcer_core::planner::state::Event;
use shared::clock::Clock;
use shared::tasks::send_if_changed;
use std::net::IpAddr;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use types::kubernetes::NodeHealth;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Other nodes that are asked whether they run kube-proxy.
const MAX_ASKED_NODES: usize = 5;

/// What the first complete plan says about the wait for kube-proxy.
#[derive(Clone)]
struct FirstPlan {
    /// Whether to wait for kube-proxy at all. Routes attract traffic at once. A new Node may do so, too: it
    /// can be ready before it is labelled or has kube-proxy.
    may_wait: bool,
    other_nodes: Vec<IpAddr>,
}

impl FirstPlan {
    fn new(state: &State, config: &Config) -> Self {
        let others = state
            .cluster
            .nodes()
            .filter(|node| node.name != config.node && node.health < NodeHealth::FAILING);
        let others = others.filter_map(|node| state.addresses_of(node).next());
        Self {
            may_wait: Announcement::all(state, config).iter().any(Announcement::has_routes)
                || state.own_node_health(&config.node) >= NodeHealth::FAILING,
            other_nodes: others.take(MAX_ASKED_NODES).collect(),
        }
    }
}

pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let config = context.config.planner.clone();
    if !config.services {
        return;
    }
    let events_tx = context.events_tx.clone();
    // No task has run yet, so the queue has room, and the planner gets this event before any Service.
    let _ =
        events_tx.try_send(Event::Health(HealthEvent::ProxyStartChanged(ProxyStart::Unchecked)));
    let addresses_tx = context.kube_proxy.addresses.clone();
    let (first_plan_tx, first_plan_rx) = watch::channel(None);
    daemon.add_plan_sink(move |plan, state| {
        let mut addresses = proxy_addresses(&state.common, &config);
        // An external address of the Node may lead to another host.
        addresses.retain(|ip| ip.is_loopback() || state.common.network.has_own_address(*ip));
        send_if_changed(&addresses_tx, addresses);
        if !plan.incomplete && first_plan_tx.borrow().is_none() {
            first_plan_tx.send_replace(Some(FirstPlan::new(&state.common, &config)));
        }
    });
    let checks_rx = daemon.watch_plan_part(|plan, _| plan.features.endpoint_checks.clone());
    daemon.spawn("kube-proxy endpoint checks", endpoints::run(checks_rx, events_tx.clone()));
    daemon.spawn_fallible(
        "kube-proxy watch",
        run(context.kube_proxy.clone(), context.clock, first_plan_rx, events_tx),
    );
}

/// Checks kube-proxy, and tells the planner of each change. Fails only if it gets no timer.
async fn run(
    proxy: KubeProxy,
    clock: Clock,
    mut first_plan_rx: watch::Receiver<Option<FirstPlan>>,
    events_tx: mpsc::Sender<Event>,
) -> anyhow::Result<()> {
    let mut ticks = Ticker::new(clock, CHECK_INTERVAL)?;
    let mut monitor = ProxyMonitor::NEW;
    let mut reasons = ReasonReporter::new(Need::KubeProxy, &events_tx);
    loop {
        tokio::select! {
            () = ticks.tick() => {}
            Ok(()) = first_plan_rx.changed() => ticks.reset_after(CHECK_INTERVAL),
        }
        let before = monitor;
        let first_plan = first_plan_rx.borrow_and_update().clone();
        if let Some(plan) = first_plan.filter(|_| monitor.start != ProxyStart::Over) {
            let lacks_rules = if !plan.may_wait {
                false
            } else if proxy.is_listening().await {
                proxy.page("/metrics").await.is_some_and(|metrics| is_before_first_sync(&metrics))
            } else {
                // kube-proxy does not listen here. Wait for it only if it was seen before or another node
                // runs it; otherwise the cluster uses another proxy.
                monitor.start == ProxyStart::Awaited || listens_on_any(&plan.other_nodes).await
            };
            monitor.record_rules(clock.now(), lacks_rules);
        }
        if monitor.start != before.start {
            if monitor.start == ProxyStart::Awaited {
                tracing::info!("addresses of Services wait for kube-proxy");
                reasons.report("it has not started on this node, and Services wait for it").await;
            } else if before.start == ProxyStart::Awaited
                && monitor.health == ProxyHealth::NeverSeen
            {
                tracing::warn!(
                    "kube-proxy has not started on this node, announcing Services without it"
                );
            }
            report(&events_tx, HealthEvent::ProxyStartChanged(monitor.start)).await;
        }

        let (answer, reason) = proxy.check_health(HEALTH_PORT).await;
        monitor.record_answer(answer);
        if monitor.health != before.health {
            if monitor.health == ProxyHealth::Serving {
                tracing::info!("kube-proxy on this host is healthy");
            } else {
                tracing::warn!(reason, "kube-proxy on this host is unhealthy");
                reasons.report(&reason).await;
            }
            report(&events_tx, HealthEvent::KubeProxyHealthChanged(monitor.health)).await;
        }
    }
}

async fn report(events_tx: &mpsc::Sender<Event>, event: HealthEvent) {
    // Sending fails only at shutdown, when the controller has ended.
    let _ = events_tx.send(Event::Health(event)).await;
}
