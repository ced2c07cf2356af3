//! Checks of what a node of a cluster needs from other hosts: etcd, the API and a BGP session.
//! Further ports of the control plane are checked alike, because they may be closed on all nodes.
//!
//! The first two read a Lease, which no API server answers from its cache. `/readyz` may repeat an earlier result for etcd.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::local_ports::LocalPorts;
use crate::health::reason::ReasonReporter;
use crate::k8s::view::ViewState;
use announcer_core::bgp::session_health::WantedSessions;
use announcer_core::health::access::{
    AccessMonitor, AccessSchedule, CheckResult, ETCD_SCHEDULE, FAST_SCHEDULE, SLOW_SCHEDULE,
};
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::model::state::health::{HealthEvent, Need};
use announcer_core::planner::state::Event;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use shared::kube_client::local_api_server::LocalApiServer;
use shared::log::StartupGrace;
use std::collections::BTreeSet;
use std::future::ready;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::kubernetes::{Access, ObjectKey};

pub(super) fn start(context: &Context, daemon: &mut Daemon) {
    let Some(cluster) = &context.cluster else { return };
    let config = &context.config.planner;
    let events_tx = || context.events_tx.clone();
    if let Some(control_plane) = &config.control_plane
        && let Some(server) = cluster.local.clone()
        && context.config.health_check.is_none()
    {
        let lease = control_plane.lease.clone();
        let (statuses_tx, statuses_rx) = mpsc::channel(1);
        daemon.spawn("credentials check", run_credentials_check(statuses_rx, events_tx()));
        let check = move || check_etcd(server.clone(), lease.clone(), statuses_tx.clone());
        daemon.spawn("etcd check", run_access_check(Need::Etcd, ETCD_SCHEDULE, check, events_tx()));
    }
    if let Some(servers) = cluster.servers.clone() {
        daemon.add_plan_sink(move |plan, _| servers.set_local_lacks_etcd(plan.lacks_etcd()));
    }
    let ports = context.config.health_check_ports.clone();
    if config.control_plane.is_some() && !ports.is_empty() {
        let local_ports = LocalPorts::new(context);
        let check = move || local_ports.clone().check(ports.clone());
        let task = run_access_check(Need::Ports, FAST_SCHEDULE, check, events_tx());
        daemon.spawn("port check", task);
    }
    if config.services {
        let client = cluster.client.clone();
        let lease = config.services_lease.clone();
        let view = context.view.clone();
        let check = move || check_api(client.clone(), lease.clone(), view.clone());
        daemon.spawn("API check", run_access_check(Need::Api, SLOW_SCHEDULE, check, events_tx()));
    }
    let wanted_rx =
        daemon.watch_plan_part(|plan, _| WantedSessions::new(&plan.routing.named_peers));
    if config.services {
        let sessions_rx = context.bgp_sessions.subscribe();
        let task = run_pool_session_check(wanted_rx.clone(), sessions_rx.clone(), events_tx());
        daemon.spawn("BGP session check of pools", task);
        let wanted_rx = wanted_rx.clone();
        daemon.add_status_part(move |status| {
            status.note_problems(wanted_rx.borrow().notes(&sessions_rx.borrow()));
        });
    }
    let has_other_way = config.arp || config.routing_table.is_some();
    if config.bgp.is_some() && !has_other_way {
        let sessions_rx = context.bgp_sessions.subscribe();
        let check = move || {
            let established = wanted_rx.borrow().count_of_settings(&sessions_rx.borrow());
            ready(check_bgp_sessions(established))
        };
        daemon.spawn(
            "BGP session check",
            run_access_check(Need::BgpSession, SLOW_SCHEDULE, check, events_tx()),
        );
    }
}

/// Reads the Lease from `server`. The status of the answer also goes to `statuses_tx`, for the check of the credentials.
async fn check_etcd(
    server: LocalApiServer,
    lease: ObjectKey,
    statuses_tx: mpsc::Sender<u16>,
) -> CheckResult {
    // Timeouts of a server that hangs say nothing about its etcd, and must not count when it is back.
    if !server.is_up() {
        return CheckResult::Inconclusive;
    }
    let ObjectKey { namespace, name } = lease;
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
    match server.get(&path).await {
        Ok(status) => {
            // Waiting for room in the queue would count as a timeout of etcd. The next answer follows in a second.
            let _ = statuses_tx.try_send(status.as_u16());
            CheckResult::of_etcd(status.as_u16())
        }
        // An unreachable API server is reported by its own probe, and says nothing about etcd.
        Err(_) => CheckResult::Inconclusive,
    }
}

/// Judges the credentials by answers alone, so that the last result lasts while the server hangs.
async fn run_credentials_check(
    mut statuses_rx: mpsc::Receiver<u16>,
    events_tx: mpsc::Sender<Event>,
) {
    let mut reporter = AccessReporter::new(Need::Credentials, ETCD_SCHEDULE, &events_tx);
    while let Some(status) = statuses_rx.recv().await {
        reporter.record(CheckResult::of_credentials(status)).await;
    }
}

async fn check_api(client: Client, lease: ObjectKey, view: ViewState) -> CheckResult {
    let leases: Api<Lease> = Api::namespaced(client, &lease.namespace);
    let result = match leases.get(&lease.name).await {
        Ok(_) => CheckResult::Passed,
        Err(kube::Error::Api(status)) => CheckResult::of_api(status.code),
        // The watches log the error. It may quote a credential plugin, and anybody can read the status.
        Err(_) => CheckResult::Failed("no connection to an API server".to_owned()),
    };
    if result == CheckResult::Passed {
        view.confirm();
    }
    result
}

fn check_bgp_sessions(established: usize) -> CheckResult {
    if established == 0 {
        return CheckResult::Failed("none is established, see kube-vip bgp".to_owned());
    }
    CheckResult::Passed
}

/// Checks the sessions with peers of the ConfigMap, from the first pool on that needs one.
async fn run_pool_session_check(
    mut wanted_rx: watch::Receiver<WantedSessions>,
    sessions_rx: watch::Receiver<BTreeSet<PeerName>>,
    events_tx: mpsc::Sender<Event>,
) {
    if wanted_rx.wait_for(WantedSessions::are_needed).await.is_err() {
        return;
    }
    let check = move || ready(check_pool_sessions(&wanted_rx.borrow(), &sessions_rx.borrow()));
    run_access_check(Need::PoolSessions, SLOW_SCHEDULE, check, events_tx).await;
}

fn check_pool_sessions(wanted: &WantedSessions, established: &BTreeSet<PeerName>) -> CheckResult {
    match wanted.pool_without_session(established) {
        Some(pool) => CheckResult::Failed(format!("pool {pool} has none, see kube-vip bgp")),
        None => CheckResult::Passed,
    }
}

/// Calls `check` as `schedule` says, and sends [`HealthEvent::AccessChanged`] to `events_tx` after the first result and with each
/// change. Ends when the receiver is dropped.
pub(super) async fn run_access_check<F: Future<Output = CheckResult>>(
    need: Need,
    schedule: AccessSchedule,
    mut check: impl FnMut() -> F,
    events_tx: mpsc::Sender<Event>,
) {
    let mut reporter = AccessReporter::new(need, schedule, &events_tx);
    let mut ticks = interval(schedule.interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = events_tx.closed() => return,
        }
        let mut request = pin!(check());
        for _ in 0..schedule.timeouts_per_request {
            if let Ok(result) = timeout(schedule.timeout, &mut request).await {
                reporter.record(result).await;
                break;
            }
            reporter.record(CheckResult::Failed("no response in time".to_owned())).await;
        }
        // Passes in quick succession after a late answer would confirm the access too early.
        if reporter.monitor.has_just_recovered() {
            ticks.reset();
        }
    }
}

/// Turns the results of one check into events and lines of the log.
pub(super) struct AccessReporter {
    need: Need,
    interval: Duration,
    monitor: AccessMonitor,
    reported: Option<Access>,
    startup: StartupGrace,
    has_warned: bool,
    reasons: ReasonReporter,
    events_tx: mpsc::Sender<Event>,
}

impl AccessReporter {
    pub(super) fn new(
        need: Need,
        schedule: AccessSchedule,
        events_tx: &mpsc::Sender<Event>,
    ) -> Self {
        Self {
            need,
            interval: schedule.interval,
            monitor: AccessMonitor::new(schedule),
            reported: None,
            startup: StartupGrace::start(),
            has_warned: false,
            reasons: ReasonReporter::new(need, events_tx),
            events_tx: events_tx.clone(),
        }
    }

    /// Follows a result that tells of each change, so that no timer runs while all is well.
    pub(super) async fn follow(mut self, mut result_rx: watch::Receiver<CheckResult>) {
        loop {
            let result = result_rx.borrow_and_update().clone();
            let access = self.record(result).await;
            if access != Access::Confirmed {
                tokio::time::sleep(self.interval).await;
            } else if result_rx.changed().await.is_err() {
                return;
            }
        }
    }

    /// Returns the access after `result`.
    async fn record(&mut self, result: CheckResult) -> Access {
        let access = self.monitor.record(&result);
        let before = self.reported.replace(access);
        let was_lost = before == Some(Access::Lost);
        let check = self.need.name();
        if result == CheckResult::Passed {
            self.startup.end();
        }
        if let (Access::Lost, CheckResult::Failed(reason)) = (access, result) {
            self.reasons.report(&reason).await;
            if !self.has_warned && !self.startup.covers(&check, &reason) {
                self.has_warned = true;
                tracing::warn!(
                    check,
                    reason,
                    "check fails, leaving addresses to nodes on which it passes"
                );
            }
        } else if was_lost {
            self.has_warned = false;
            tracing::info!(check, "check no longer fails");
        }
        if before != Some(access) {
            // The receiver is dropped at shutdown.
            let _ = self
                .events_tx
                .send(Event::Health(HealthEvent::AccessChanged(self.need, access)))
                .await;
        }
        access
    }
}
