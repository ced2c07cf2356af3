//! Checks of what a node of a cluster needs from other hosts: etcd, the API and a BGP session.
//!
//! The first two read a Lease, which no API server answers from its cache. `/readyz` may repeat an earlier result for etcd.

use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::reason::ReasonReporter;
use announcer_core::health::access::{
    AccessMonitor, AccessSchedule, CheckResult, FAST_SCHEDULE, SLOW_SCHEDULE,
};
use announcer_core::model::state::health::{HealthEvent, Need};
use announcer_core::planner::state::Event;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client};
use shared::kube_client::local_api_server::LocalApiServer;
use std::future::ready;
use std::pin::pin;
use tokio::sync::mpsc;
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
        let check = move || check_etcd(server.clone(), lease.clone());
        daemon.spawn("etcd check", run_access_check(Need::Etcd, FAST_SCHEDULE, check, events_tx()));
    }
    if config.services {
        let client = cluster.client.clone();
        let lease = config.services_lease.clone();
        let check = move || check_api(client.clone(), lease.clone());
        daemon.spawn("API check", run_access_check(Need::Api, SLOW_SCHEDULE, check, events_tx()));
    }
    let has_other_way = config.arp || config.routing_table.is_some();
    if config.bgp.is_some() && !has_other_way {
        let sessions_rx = context.bgp_sessions.subscribe();
        let check = move || ready(check_bgp_sessions(*sessions_rx.borrow()));
        daemon.spawn(
            "BGP session check",
            run_access_check(Need::BgpSession, SLOW_SCHEDULE, check, events_tx()),
        );
    }
}

async fn check_etcd(server: LocalApiServer, lease: ObjectKey) -> CheckResult {
    // Timeouts of a server that hangs say nothing about its etcd, and must not count when it is back.
    if !server.is_up() {
        return CheckResult::Inconclusive;
    }
    let ObjectKey { namespace, name } = lease;
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{name}");
    match server.get(&path).await {
        Ok(status) => CheckResult::of_etcd(status.as_u16()),
        // The probe of the server itself reports that.
        Err(_) => CheckResult::Inconclusive,
    }
}

async fn check_api(client: Client, lease: ObjectKey) -> CheckResult {
    let leases: Api<Lease> = Api::namespaced(client, &lease.namespace);
    match leases.get(&lease.name).await {
        Ok(_) => CheckResult::Passed,
        Err(kube::Error::Api(status)) => CheckResult::of_api(status.code),
        // The watches log the error. It may quote a credential plugin, and anybody can read the status.
        Err(_) => CheckResult::Failed("no connection to an API server".to_owned()),
    }
}

fn check_bgp_sessions(established: usize) -> CheckResult {
    if established == 0 {
        return CheckResult::Failed("none is established, see kube-vip bgp".to_owned());
    }
    CheckResult::Passed
}

/// Calls `check` as `schedule` says, and sends [`HealthEvent::AccessChanged`] to `events_tx` after the first result and with each
/// change. Ends when the receiver is dropped.
pub(super) async fn run_access_check<F: Future<Output = CheckResult>>(
    need: Need,
    schedule: AccessSchedule,
    mut check: impl FnMut() -> F,
    events_tx: mpsc::Sender<Event>,
) {
    let mut reporter = AccessReporter {
        need,
        monitor: AccessMonitor::new(schedule),
        reported: None,
        reasons: ReasonReporter::new(need, &events_tx),
        events_tx: events_tx.clone(),
    };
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
struct AccessReporter {
    need: Need,
    monitor: AccessMonitor,
    reported: Option<Access>,
    reasons: ReasonReporter,
    events_tx: mpsc::Sender<Event>,
}

impl AccessReporter {
    async fn record(&mut self, result: CheckResult) {
        let access = self.monitor.record(&result);
        let before = self.reported.replace(access);
        let was_lost = before == Some(Access::Lost);
        let check = self.need.name();
        if let (Access::Lost, CheckResult::Failed(reason)) = (access, result) {
            self.reasons.report(&reason).await;
            if !was_lost {
                tracing::warn!(
                    check,
                    reason,
                    "check fails, leaving addresses to nodes on which it passes"
                );
            }
        } else if was_lost {
            tracing::info!(check, "check no longer fails");
        }
        if before != Some(access) {
            // The receiver is dropped at shutdown.
            let _ = self
                .events_tx
                .send(Event::Health(HealthEvent::AccessChanged(self.need, access)))
                .await;
        }
    }
}
