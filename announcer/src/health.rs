//! Health probes on this host: the API server, the configured health check of the control plane, and kube-proxy.

mod access;
mod cluster_link;
pub(crate) mod kube_proxy;
pub mod link_quality;
mod local_ports;
mod reason;
pub(crate) mod stop_cause;

use crate::config::control_plane::ControlPlaneHealthCheck;
use crate::context::Context;
use crate::daemon::Daemon;
use crate::health::local_ports::LocalPorts;
use crate::health::reason::ReasonReporter;
use announcer_core::health::api_server::{
    API_SERVER_PROBE_TIMEOUT, ApiServerMonitor, Input, Output, ProbeResponse, UNRESPONSIVE_AFTER,
};
use announcer_core::health::checks::HealthCheckMonitor;
use announcer_core::model::state::health::{HealthEvent, Need, ServerHealth};
use announcer_core::planner::state::Event;
use futures::future::BoxFuture;
use shared::clock::Clock;
use shared::kube_client::local_api_server::{HealthClient, LocalApiServer};
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval, sleep_until, timeout};
use types::state_machine::StateMachine;

/// Everything that the server itself needs. etcd has a check of its own, because all servers may lose it together.
const READYZ_PATH: &str = "/readyz?exclude=etcd&exclude=etcd-readiness";

/// Result of a probe, and the reason if it failed.
type ProbeOutcome = (Input, String);

/// Starts the configured health check, and in a cluster the probes of the API server and the checks of access.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let (config, events_tx) = (&context.config, || context.events_tx.clone());
    access::start(context, daemon);
    cluster_link::start(context, daemon);
    link_quality::start(context, daemon);
    kube_proxy::start(context, daemon);
    let local_server = context.cluster.as_ref().and_then(|cluster| cluster.local.clone());
    if let Some(server) = local_server.filter(|_| config.planner.control_plane.is_some()) {
        let search = LocalPorts::new(context).follow_api_server(server.clone());
        daemon.spawn("API server search", search);
        daemon.spawn("API server probe", run_api_server_probe(server, context.clock, events_tx()));
    }
    // Outside a cluster a reload may bring the first VIP.
    if (config.planner.control_plane.is_some() || config.mode.standalone().is_some())
        && let Some((check, client)) =
            config.health_check.clone().zip(context.files.health_client.clone())
    {
        daemon.spawn("health check", run_control_plane_check(check, client, events_tx()));
    }
}

/// Probes `server`, and sends [`HealthEvent::ServerHealthChanged`] to `events_tx` whenever its health changes. Waits while the
/// queue is full. Ends when the receiver is dropped.
pub async fn run_api_server_probe(
    server: LocalApiServer,
    clock: Clock,
    events_tx: mpsc::Sender<Event>,
) {
    let mut health = ApiServerMonitor::default();
    let mut pending_probe: Option<BoxFuture<'_, ProbeOutcome>> = None;
    let mut reason = String::new();
    let mut was_healthy = false;
    let mut reasons = ReasonReporter::new(Need::ApiServer, &events_tx);
    loop {
        let timeout = health.next_timeout().map(|deadline| clock.instant(deadline));
        let outputs = tokio::select! {
            // A response that has arrived counts, even if this task wakes up after the timeout.
            biased;
            () = events_tx.closed() => return,
            (input, failure) = pending_outcome(&mut pending_probe) => {
                pending_probe = None;
                reason = failure;
                if input == Input::Failed {
                    // The error may quote a credential plugin, and anybody can read the status.
                    reasons.report(&format!("no connection to {}", server.address())).await;
                } else if !reason.is_empty() {
                    reasons.report(&reason).await;
                }
                health.handle_input(clock.now(), input)
            }
            () = server.wait_for_closed_connection() => {
                health.handle_input(clock.now(), Input::ConnectionClosed)
            }
            () = sleep_until(timeout.unwrap_or_else(tokio::time::Instant::now)) => {
                health.handle_timeout(clock.now())
            }
        };
        for output in outputs {
            match output {
                Output::SendProbe => pending_probe = Some(Box::pin(probe_api_server(&server))),
                Output::CancelProbe => {
                    pending_probe = None;
                    reason = format!("no response within {} s", API_SERVER_PROBE_TIMEOUT.as_secs());
                    reasons.report(&reason).await;
                }
                Output::LogHint => log_startup_hint(&server, &reason),
                Output::Report(server_health) => {
                    log_api_server_health(server_health, was_healthy, &reason);
                    if server_health.is_serving() != was_healthy {
                        was_healthy = server_health.is_serving();
                        server.set_health(was_healthy);
                    }
                    if events_tx
                        .send(Event::Health(HealthEvent::ServerHealthChanged(server_health)))
                        .await
                        .is_err()
                    {
                        return;
                    }
                }
            }
        }
    }
}

/// Waits for the result of the pending probe; forever if there is none.
async fn pending_outcome(pending_probe: &mut Option<BoxFuture<'_, ProbeOutcome>>) -> ProbeOutcome {
    match pending_probe {
        Some(pending_probe) => pending_probe.await,
        None => std::future::pending().await,
    }
}

async fn probe_api_server(server: &LocalApiServer) -> ProbeOutcome {
    match server.get(READYZ_PATH).await {
        Ok(status) if status.is_success() => (Input::Answered(ProbeResponse::Good), String::new()),
        Ok(status) => {
            let access_denied = matches!(status.as_u16(), 401 | 403);
            let response = if access_denied { ProbeResponse::Refused } else { ProbeResponse::Bad };
            (Input::Answered(response), format!("/readyz returned {status}"))
        }
        Err(error) => (Input::Failed, error.to_string()),
    }
}

/// Logs a change of the health. Slow responses are only logged at debug level.
fn log_api_server_health(server_health: ServerHealth, was_healthy: bool, reason: &str) {
    match server_health {
        ServerHealth::Unresponsive => {
            tracing::warn!(timeout = ?UNRESPONSIVE_AFTER, "API server on this host does not respond");
        }
        ServerHealth::Down => tracing::warn!(reason = reason, "API server on this host is down"),
        ServerHealth::Healthy | ServerHealth::Slow if !was_healthy => {
            tracing::info!("API server on this host is healthy");
        }
        ServerHealth::Healthy | ServerHealth::Slow => {
            tracing::debug!(health = ?server_health, "API server on this host")
        }
    }
}

/// Logs a hint if the server has never been healthy.
fn log_startup_hint(server: &LocalApiServer, reason: &str) {
    tracing::warn!(
        address = %server.address(), path = READYZ_PATH, reason = reason,
        "API server on this host has not been healthy yet, so this node takes the control plane's \
         address only if no other control-plane node can; if the server is running, check that \
         --port of kube-vip is the server's port, and set kubernetes_addr to the server's \
         --bind-address if it has one"
    );
}

/// Probes with `health_client` as `options` says, and sends [`HealthEvent::ControlPlaneHealthChecked`] to `events_tx` at once and whenever
/// the result changes. Waits while the queue is full. Ends when the receiver is dropped.
pub async fn run_control_plane_check(
    options: ControlPlaneHealthCheck,
    health_client: HealthClient,
    events_tx: mpsc::Sender<Event>,
) {
    let mut check = HealthCheckMonitor::new(options.threshold);
    let mut ticks = interval(options.period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut changed = Some(false);
    let mut reasons = ReasonReporter::new(Need::HealthUrl, &events_tx);
    loop {
        if let Some(serves) = changed
            && events_tx
                .send(Event::Health(HealthEvent::ControlPlaneHealthChecked(serves)))
                .await
                .is_err()
        {
            return;
        }
        tokio::select! {
            _ = ticks.tick() => {}
            () = events_tx.closed() => return,
        }
        let failure = match timeout(options.timeout, health_client.check()).await {
            Ok(Ok(())) => None,
            Ok(Err(error)) => Some(error.to_string()),
            Err(_) => Some(format!("no response within {} s", options.timeout.as_secs())),
        };
        changed = check.record(failure.is_none());
        if changed == Some(true) {
            tracing::info!("control plane health check succeeded");
        }
        if let Some(failure) = failure.filter(|_| !check.is_healthy()) {
            // A check that has never passed has no change of state, only a reason.
            let is_new_reason = reasons.report(&failure).await;
            if is_new_reason || changed.is_some() {
                tracing::warn!(reason = failure, "control plane health check failed");
            }
        }
    }
}

#[cfg(test)]
mod tests;
