//! The health of this peer for each VIP: by the check of the VIP, and by the load balancers on it.

use crate::balancer::health_check::{CheckTarget, Checker};
use crate::config::DaemonConfig;
use crate::config::vips::{CheckSubject, VipCheck};
use crate::context::{Context, UnhealthyBalancers};
use crate::daemon::Daemon;
use crate::subprocess::{self, Failure};
use announcer_core::balancer::{
    Backends, CheckKind, Frontend, HealthCheck, LoadBalancerConfig, Protocol,
};
use announcer_core::health::checks::VipCheckMonitor;
use announcer_core::model::peer_vip::{HealthByPeerVip, PeerVip, PeerVipHealth};
use announcer_core::planner::state::Event;
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval};

/// The state of the check of each VIP that has one, by the name of the VIP.
type CheckResults = BTreeMap<String, CheckState>;

#[derive(Debug, Clone, PartialEq, Eq)]
enum CheckState {
    Passing,
    /// The last check has failed, but not yet `fall` in a row.
    Failing,
    /// With the reason.
    Failed(String),
}

pub(super) fn start(context: &Context, daemon: &mut Daemon) {
    let (results_tx, results_rx) = watch::channel(CheckResults::new());
    let task = report_health(
        context.latest_config_rx.clone(),
        context.unhealthy_balancers.subscribe(),
        results_tx,
        context.events_tx.clone(),
    );
    daemon.spawn("VIP health", task);
    daemon.add_status_part(move |status| {
        for (name, state) in results_rx.borrow().iter() {
            if let CheckState::Failed(error) = state {
                let note = format!("the check of the VIP {name:?} fails on this host: {error}");
                status.notes.push(note);
            }
        }
    });
}

/// Runs the checks of the configuration, and tells the planner the health for all VIPs whenever it changes; never ends.
async fn report_health(
    mut config_rx: watch::Receiver<Arc<DaemonConfig>>,
    mut balancers_rx: watch::Receiver<UnhealthyBalancers>,
    results_tx: watch::Sender<CheckResults>,
    events_tx: mpsc::Sender<Event>,
) {
    let mut results_rx = results_tx.subscribe();
    let (mut running, mut reported) = (BTreeMap::new(), None);
    loop {
        let config = Arc::clone(&config_rx.borrow_and_update());
        update_checks(&mut running, &config, &results_tx);
        let health = {
            let (results, balancers) =
                (results_rx.borrow_and_update(), balancers_rx.borrow_and_update());
            health_by_vip(&config, &results, &balancers)
        };
        if reported.as_ref() != Some(&health) {
            reported = Some(health.clone());
            let _ = events_tx.send(Event::PeerVipsChecked(health)).await;
        }
        tokio::select! {
            Ok(()) = config_rx.changed() => {}
            Ok(()) = balancers_rx.changed() => {}
            _ = results_rx.changed() => {}
        }
    }
}

/// Starts and ends checks. One that is replaced keeps its state until the new one has a result.
fn update_checks(
    running: &mut BTreeMap<String, (VipCheck, AbortOnDrop<()>)>,
    config: &DaemonConfig,
    results_tx: &watch::Sender<CheckResults>,
) {
    let standalone = config.mode.standalone().filter(|_| config.planner.control_plane.is_some());
    let (mut before, mut results) = (std::mem::take(running), CheckResults::new());
    for (name, check) in standalone.into_iter().flat_map(|standalone| &standalone.checks) {
        let start = || {
            let task = run_check(name.clone(), check.clone(), results_tx.clone());
            (check.clone(), AbortOnDrop::spawn("VIP check", task))
        };
        let kept = before.remove(name).filter(|(known, _)| known == check);
        running.insert(name.clone(), kept.unwrap_or_else(start));
        let known = results_tx.borrow().get(name).cloned();
        let first = || CheckState::Failed("no result yet".to_owned());
        results.insert(name.clone(), known.unwrap_or_else(first));
    }
    send_if_changed(results_tx, results);
}

/// A peer is healthy for a VIP if its check passes and, if there are load balancers on it, one of them takes connections.
fn health_by_vip(
    config: &DaemonConfig,
    results: &CheckResults,
    UnhealthyBalancers { refusing, failing }: &UnhealthyBalancers,
) -> HealthByPeerVip {
    let Some(standalone) = config.mode.standalone() else { return HealthByPeerVip::new() };
    let planner = &config.planner;
    // Elsewhere a peer that is not healthy gives the VIP up even if no other takes it, which would end UDP that works.
    let only_hands_over =
        planner.bgp.is_none() && planner.routing_table.is_none() && !planner.routed_by_cloud;
    let health = |vip: &PeerVip| {
        let balancers = || {
            let all = config.load_balancers.iter();
            all.filter(|balancer| balancer.vip.as_ref().is_none_or(|tied| tied.name == vip.name))
        };
        // One with a passive check accepts even with dead backends, so only its refusal says something.
        let counts = |balancer: &&LoadBalancerConfig| {
            !only_hands_over
                || balancer.health_check.kind != CheckKind::Passive
                || refusing.contains(&balancer.frontend)
        };
        let counted = Vec::from_iter(balancers().filter(counts).map(|balancer| balancer.frontend));
        let accepting = || counted.iter().filter(|frontend| !refusing.contains(frontend));
        let can_serve = counted.is_empty() || accepting().next().is_some();
        let has_passing_backend =
            counted.is_empty() || accepting().any(|frontend| !failing.contains(frontend));
        let own_state = results.get(&vip.name).unwrap_or(&CheckState::Passing);
        let is_healthy = can_serve && !matches!(own_state, CheckState::Failed(_));
        let own_check = standalone.checks.get(&vip.name).map(|check| &check.settings);
        let checks = balancers().map(|balancer| &balancer.health_check).chain(own_check);
        let active = checks.filter(|check| check.kind.is_active());
        let delays = active.map(|check| disagreement_time(check.interval, check.rise));
        let of_url = config.health_check.as_ref().map(|check| disagreement_time(check.period, 1));
        PeerVipHealth {
            is_healthy,
            is_failing: is_healthy && (!has_passing_backend || *own_state == CheckState::Failing),
            handover_delay: delays.chain(of_url).max().unwrap_or_default(),
        }
    };
    standalone.vips.iter().map(|vip| (vip.name.clone(), health(vip))).collect()
}

/// Returns how long two peers may disagree about one server. A stall may end an interval after one has given the server up, just
/// before the other would; the first then needs `rise` checks, and one more interval is left for their duration.
fn disagreement_time(interval: Duration, rise: u8) -> Duration {
    interval.saturating_mul(u32::from(rise) + 2)
}

/// Checks again and again, and keeps the state of the VIP `name` in `results_tx`.
async fn run_check(name: String, check: VipCheck, results_tx: watch::Sender<CheckResults>) {
    let VipCheck { subject, settings } = check;
    let mut monitor = VipCheckMonitor::new(settings.rise, settings.fall);
    let mut record = |result: Result<(), Failure>| {
        let was_failing = monitor.is_failing();
        let publish = |state| results_tx.send_modify(|all| drop(all.insert(name.clone(), state)));
        if !monitor.record(result.is_ok()) {
            if monitor.is_failing() != was_failing {
                publish(if was_failing { CheckState::Passing } else { CheckState::Failing });
            }
            return;
        }
        match &result {
            Ok(()) => tracing::info!(vip = name, "health check of the VIP succeeded"),
            Err(Failure { reason, stderr }) => {
                tracing::warn!(
                    vip = name,
                    error = reason,
                    stderr,
                    "health check of the VIP failed"
                );
            }
        }
        // The status is served to anybody, so what a command has printed stays in the log.
        publish(match result {
            Ok(()) => CheckState::Passing,
            Err(failure) => CheckState::Failed(failure.reason),
        });
    };
    match subject {
        CheckSubject::Server(address) => {
            let frontend = Frontend { protocol: Protocol::Tcp, port: address.port() };
            let defaults =
                LoadBalancerConfig::new(String::new(), frontend, Backends::Configured(Vec::new()));
            let config = LoadBalancerConfig { health_check: settings, ..defaults };
            let Some(target) = CheckTarget::new(&config, address, None) else { return };
            let mut checker = Checker::new(target);
            loop {
                record(checker.next_result().await.map_err(Failure::from));
            }
        }
        CheckSubject::Command { program, arguments } => {
            let HealthCheck { interval: period, timeout, .. } = settings;
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                let mut command = subprocess::command(&program);
                command.args(&arguments);
                record(subprocess::run_quietly(command, timeout).await);
            }
        }
    }
}
