//! Keeps a new process from being ready until it has its BGP sessions ([`FirstSessionWait`]).

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::bgp::session_health::FirstSessionWait;
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::model::problems::NodeError;
use announcer_core::model::state::health::{HealthEvent, Need};
use announcer_core::planner::Plan;
use announcer_core::planner::state::Event;
use std::collections::BTreeSet;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use types::kubernetes::Access;

type Peers = BTreeSet<PeerName>;

/// Starts the task. Returns the channel for reporting the peers that refuse our hold time.
pub(super) fn start(context: &Context, daemon: &mut Daemon) -> watch::Sender<Peers> {
    let (refusing_tx, refusing_rx) = watch::channel(Peers::new());
    let peers_rx = daemon.watch_plan_part(|plan, _| all_peers(plan));
    let established_rx = context.bgp_sessions.subscribe();
    let events_tx = context.events_tx.clone();
    daemon.spawn("first BGP sessions", async move {
        await_sessions(peers_rx, established_rx, refusing_rx, &events_tx).await;
        report(&events_tx, HealthEvent::AccessChanged(Need::FirstSessions, Access::Confirmed))
            .await;
        events_tx.closed().await;
    });
    refusing_tx
}

/// Returns `None` while the ConfigMap, the Node or a cloud may still name further peers. The process is
/// not ready then anyway.
fn all_peers(plan: &Plan) -> Option<Peers> {
    if plan.incomplete || plan.report.node_errors.iter().any(NodeError::is_blocking) {
        return None;
    }
    Some(plan.routing.peers.iter().map(|peer| peer.name.clone()).collect())
}

async fn await_sessions(
    mut peers_rx: watch::Receiver<Option<Peers>>,
    mut established_rx: watch::Receiver<Peers>,
    mut refusing_rx: watch::Receiver<Peers>,
    events_tx: &mpsc::Sender<Event>,
) {
    if peers_rx.wait_for(Option::is_some).await.is_err() {
        return;
    }
    let start = Instant::now();
    let mut peers = Peers::new();
    loop {
        if let Some(current) = &*peers_rx.borrow_and_update() {
            peers.clone_from(current);
        }
        let missing = &peers - &*established_rx.borrow_and_update();
        let Some(wait) = FirstSessionWait::new(&missing, &refusing_rx.borrow_and_update()) else {
            return;
        };
        report(
            events_tx,
            HealthEvent::ReasonChanged(Need::FirstSessions, wait.reason().to_owned()),
        )
        .await;
        report(events_tx, HealthEvent::AccessChanged(Need::FirstSessions, Access::Lost)).await;
        tokio::select! {
            Ok(()) = peers_rx.changed() => {}
            Ok(()) = established_rx.changed() => {}
            Ok(()) = refusing_rx.changed() => {}
            () = sleep_until(start + wait.limit()) => return,
        }
    }
}

async fn report(events_tx: &mpsc::Sender<Event>, event: HealthEvent) {
    // Sending fails only at shutdown, when the controller has ended.
    let _ = events_tx.send(Event::Health(event)).await;
}
