//! Tells the planner which sessions are established, and why the others are not, for the conditions of Services.

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::bgp::route_delivery::{Delivery, SessionResult};
use announcer_core::model::bgp_peer::PeerName;
use announcer_core::planner::Plan;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use std::collections::BTreeMap;
use tokio::sync::{mpsc, watch};

/// For each peer without a session, the message about its failure.
pub(super) type Failures = BTreeMap<PeerName, String>;

/// The peers of this node, each with the NAME of its key `peer-NAME` if it has one.
type Peers = BTreeMap<PeerName, Option<String>>;

/// The established sessions.
pub(super) type Deliveries = BTreeMap<PeerName, Delivery>;

/// Starts the tasks. Returns where the failures of sessions go.
pub(super) fn start(
    context: &Context,
    daemon: &mut Daemon,
    established_rx: watch::Receiver<Deliveries>,
) -> watch::Sender<Failures> {
    let (failures_tx, failures_rx) = watch::channel(Failures::new());
    let peers_rx = daemon.watch_plan_part(|plan, _| peers_of(plan));

    let task = report(peers_rx, established_rx, failures_rx, context.events_tx.clone());
    daemon.spawn("BGP session results", task);
    daemon.spawn(
        "BGP sessions of other nodes",
        context.report_changes(context.heard.subscribe(), |heard| {
            Event::Feature(FeatureEvent::ConfirmedNodes(heard.confirmed_nodes.clone()))
        }),
    );
    daemon.spawn(
        "missing BGP sessions of other nodes",
        context.report_changes(context.heard.subscribe(), |heard| {
            Event::Feature(FeatureEvent::NodesWithoutSession(heard.nodes_without_session.clone()))
        }),
    );
    failures_tx
}

fn peers_of(plan: &Plan) -> Peers {
    let key_name = |peer| Some(plan.routing.named_peers.sessions.get(peer)?.name.clone());
    plan.routing.peers.iter().map(|peer| (peer.name.clone(), key_name(&peer.name))).collect()
}

async fn report(
    mut peers_rx: watch::Receiver<Peers>,
    mut established_rx: watch::Receiver<Deliveries>,
    mut failures_rx: watch::Receiver<Failures>,
    events_tx: mpsc::Sender<Event>,
) {
    loop {
        let results = results(
            &peers_rx.borrow_and_update(),
            &established_rx.borrow_and_update(),
            &failures_rx.borrow_and_update(),
        );
        // The controller has ended only at shutdown.
        let _ = events_tx.send(Event::Feature(FeatureEvent::BgpSessions(results))).await;
        tokio::select! {
            Ok(()) = peers_rx.changed() => {}
            Ok(()) = established_rx.changed() => {}
            Ok(()) = failures_rx.changed() => {}
            else => return std::future::pending().await,
        }
    }
}

fn results(peers: &Peers, established: &Deliveries, failures: &Failures) -> Vec<SessionResult> {
    let result = |(peer, key_name): (&PeerName, &Option<String>)| SessionResult {
        key_name: key_name.clone(),
        delivery: established.get(peer).cloned(),
        failure: failures.get(peer).filter(|_| !established.contains_key(peer)).cloned(),
    };
    peers.iter().map(result).collect()
}
