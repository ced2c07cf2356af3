//! Asks kube-proxy for the new pods that the planner waits for.

use crate::health::kube_proxy::report;
use announcer_core::health::kube_proxy::{MAX_POD_WAIT, is_pod_wait_over};
use announcer_core::model::proxy_readiness::CHECK_BACKOFF;
use announcer_core::model::state::health::HealthEvent;
use announcer_core::planner::EndpointChecks;
use announcer_core::planner::state::Event;
use futures::{StreamExt, stream};
use shared::http_admin::{HttpGetError, http_get};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout_at};

/// Limit of the checks that run at a time.
const MAX_PARALLEL_CHECKS: usize = 16;

/// Repeats each planned check until it passes or its time is over; never returns.
pub(super) async fn run(
    mut checks_rx: watch::Receiver<EndpointChecks>,
    events_tx: mpsc::Sender<Event>,
) {
    let events_tx = &events_tx;
    let mut waiting_since = BTreeMap::new();
    let mut failed_rounds = 0_u32;
    loop {
        let checks = checks_rx.borrow_and_update().clone();
        waiting_since.retain(|key, _| checks.contains_key(key));
        let now = Instant::now();
        let round =
            stream::iter(checks).for_each_concurrent(MAX_PARALLEL_CHECKS, |(key, listeners)| {
                let since = *waiting_since.entry(key.clone()).or_insert(now);
                async move {
                    let answer = timeout_at(since + MAX_POD_WAIT, has_endpoint(&listeners)).await;
                    if is_pod_wait_over(since.elapsed(), answer.unwrap_or(None)) {
                        report(events_tx, HealthEvent::EndpointChecked(key.0, key.1)).await;
                    }
                }
            });
        round.await;
        tokio::select! {
            Ok(()) = checks_rx.changed() => failed_rounds = 0,
            () = sleep(CHECK_BACKOFF.delay(failed_rounds)), if !waiting_since.is_empty() => {
                failed_rounds = failed_rounds.saturating_add(1);
            }
            else => return std::future::pending().await,
        }
    }
}

/// Asks kube-proxy whether it has a ready endpoint on this node; `None` if it answers at none of the `listeners`.
pub(crate) async fn has_endpoint(listeners: &[SocketAddr]) -> Option<bool> {
    for listener in listeners {
        match http_get(*listener, "/healthz").await {
            Ok(_) => return Some(true),
            Err(HttpGetError::ErrorStatus { .. }) => return Some(false),
            Err(error) => tracing::debug!(%error, "no answer from the health check of kube-proxy"),
        }
    }
    None
}
