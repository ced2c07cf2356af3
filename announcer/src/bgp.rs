//! BGP speaker: advertises the prefixes that this node serves to its peers, and withdraws them before the node stops
//! serving them.
//!
//! ```text
//!   Advertisements (peers, routes) ---> Speaker ---> a PeerTask for each peer, which runs one session after the other
//!                                          ^          SessionDriver: the state machine of `announcer-core` with its I/O
//!   incoming connections (listener) -------+          ConnectionHandle: one TCP connection
//! ```
//!
//! A peer that sends invalid data, floods or does not read only breaks its own session: all queues between it and the
//! rest are bounded, and nothing waits for it.

pub mod connection;
pub mod events;
mod first_sessions;
pub mod listener;
pub mod metrics;
mod other_speaker;
mod passwords;
pub mod peer;
mod peer_bfd;
mod session_request;
mod session_results;
pub mod socket;
pub mod socket_options;
pub mod status;
pub mod unnumbered;

use crate::bfd::{self, BfdHandle, BfdMetrics};
use crate::bgp::events::{PeerEvent, report_problem, run_event_reporter};
use crate::bgp::listener::{IncomingConnection, Md5Keys, run_listener};
use crate::bgp::metrics::{BgpMetrics, PeerMetrics};
use crate::bgp::peer::{DesiredSession, PeerHandle, SpeakerContext};
use crate::bgp::session_results::Deliveries;
use crate::bgp::status::BgpStatus;
use crate::context::Context;
use crate::daemon::Daemon;
use crate::k8s::watch::watch_bgp_peers;
use crate::kept_routes::KeptRoutes;
use announcer_core::bgp::fsm::{DesiredRoutes, PreviousSpeaker, ShutdownReason, ShutdownRequest};
use announcer_core::bgp::routes::{Routes, covering_prefixes, with_peer_defaults};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use announcer_core::model::config::PeerSource;
use announcer_core::planner::Plan;
use ipnet::IpNet;
use shared::clock::Clock;
use shared::http_admin::StatusHandler;
use shared::signals;
use shared::tasks::AbortOnDrop;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::bgp::peer_options::BGP_PORT;
use types::kubernetes::NodeName;
use types::log_once::LogOnce;

/// Capacity of the queue of incoming connections; the listener waits while it is full.
const INCOMING_QUEUE: usize = 16;
/// Maximum number of received prefixes that are counted per peer.
const PREFIX_LIMIT: usize = 100_000;
/// Time between marking routes with the GRACEFUL_SHUTDOWN community (RFC 8326) and withdrawing them when the process
/// ends: routers switch to other paths meanwhile.
const GRACEFUL_SHUTDOWN_DELAY: Duration = Duration::from_millis(1_500);
/// Capacity of the queue of session events; further events are dropped.
const PEER_EVENT_QUEUE: usize = 1_024;
/// Capacity of the queue of status requests.
const STATUS_REQUEST_QUEUE: usize = 8;
/// Timeout of a status request; each peer has one second of it.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Withdraws the routes that are not kept and closes every session when it is stopped.
pub(crate) const TASK: &str = "BGP speaker";

/// Starts the speaker. Until the plan has a peer it only waits, with no thread and no timer; only `bgp_listen` opens a port.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let (metrics, bfd_metrics) =
        (BgpMetrics::register(daemon.registry()), BfdMetrics::register(daemon.registry()));
    let (status_requests_tx, status_requests_rx) = mpsc::channel(STATUS_REQUEST_QUEUE);
    let (config, node) = (context.config.planner.bgp.as_ref(), &context.config.planner.node);
    let reads_pools = context.cluster.is_some() && context.config.planner.services;
    if config.is_none() && !reads_pools {
        daemon.endpoints.pages.insert("/bgp", status_page(None));
        return;
    }
    daemon.endpoints.pages.insert("/bgp", status_page(Some(status_requests_tx)));
    if reads_pools {
        follow_named_peers(context, daemon);
    }
    if let Some(config) = config
        && let PeerSource::Annotations(prefix) = &config.peers
        && let Some(cluster) = &context.cluster
    {
        daemon.spawn(
            "BGP peer watch",
            watch_bgp_peers(
                cluster.client.clone(),
                node.clone(),
                prefix.clone(),
                context.events_tx.clone(),
            ),
        );
    }
    let (bfd, bfd_task) = bfd::start_on_demand(context.clock, bfd_metrics);
    daemon.spawn_fallible("BFD", bfd_task);
    let (events_tx, events_rx) = mpsc::channel(PEER_EVENT_QUEUE);
    let (deliveries_tx, deliveries_rx) = watch::channel(Deliveries::new());
    let failures_tx = session_results::start(context, daemon, deliveries_rx);
    let refusing_tx = first_sessions::start(context, daemon);
    let reporter = run_event_reporter(
        node.clone(),
        context.recorder.clone(),
        events_rx,
        failures_tx,
        refusing_tx,
    );
    daemon.spawn("BGP events", reporter);
    let advertisements_rx =
        daemon.watch_plan_part(|plan, _| Arc::new(Advertisements::of_plan(plan)));
    let inputs = SpeakerInputs {
        node: node.clone(),
        listens: config.is_some_and(|config| config.listen),
        has_control_plane: config.is_some() && context.config.planner.control_plane.is_some(),
        restart_time: context.config.graceful_restart_time,
        kept_routes: KeptRoutes::new(context, daemon),
        advertisements_rx,
        shutdown_rx: daemon.stop_signal(TASK),
        status_requests_rx,
        sessions_tx: context.bgp_sessions.clone(),
        deliveries_tx,
        arp_budget: context.arp_budget.clone(),
    };
    daemon.spawn(TASK, run_speaker(context.clock, metrics, bfd, inputs, events_tx));
}

/// Reads the passwords of the peers of the ConfigMap, and reports their problems.
fn follow_named_peers(context: &Context, daemon: &mut Daemon) {
    let names_rx =
        daemon.watch_plan_part(|plan, _| plan.routing.named_peers.password_files.clone());
    daemon.spawn("BGP passwords", passwords::follow_files(names_rx, context.events_tx.clone()));
    let node = context.config.planner.node.clone();
    let recorder = context.recorder.clone();
    let mut reported: LogOnce<(String, String)> = LogOnce::new();
    daemon.add_plan_sink(move |plan, _| {
        for (name, problem) in reported.update(plan.routing.named_peers.problems.clone()) {
            report_problem(&node, &recorder, name, problem);
        }
    });
}

/// The BGP peers and the routes that they get.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advertisements {
    /// The peers, by name.
    pub peers: BTreeMap<PeerName, Arc<PeerConfig>>,
    /// The routes for each peer of the ConfigMap.
    pub named_routes: BTreeMap<PeerName, Arc<Routes>>,
    /// The routes for all other peers; [`with_peer_defaults`] adapts them to each peer.
    pub routes: Arc<Routes>,
    /// Whether these are all routes; false until all watches have delivered their first list.
    pub is_complete: bool,
}

impl Advertisements {
    fn of_plan(plan: &Plan) -> Self {
        let mut named_routes = BTreeMap::new();
        for (peer, session) in &plan.routing.named_peers.sessions {
            named_routes.insert(peer.clone(), Arc::clone(&session.advertised.routes));
        }
        Self {
            peers: plan
                .routing
                .peers
                .iter()
                .map(|peer| (peer.name.clone(), Arc::new(peer.clone())))
                .collect(),
            named_routes,
            routes: Arc::clone(&plan.routing.routes),
            is_complete: plan.routing.withdraw_stale_routes,
        }
    }

    /// Returns the prefixes by which peers reach `addresses`.
    fn prefixes_for(&self, addresses: &BTreeSet<IpNet>) -> BTreeSet<IpNet> {
        let mut prefixes = BTreeSet::new();
        for routes in self.named_routes.values().chain([&self.routes]) {
            let covering = addresses.iter().copied().flat_map(covering_prefixes);
            prefixes.extend(covering.filter(|prefix| routes.contains_key(prefix)));
        }
        prefixes
    }
}

/// Inputs of the BGP speaker.
struct SpeakerInputs {
    /// Name of this node, sent to peers as reason for the shutdown.
    node: NodeName,
    /// Peers may connect, too.
    listens: bool,
    has_control_plane: bool,
    /// `None` turns graceful restart off.
    restart_time: Option<Duration>,
    kept_routes: KeptRoutes,
    advertisements_rx: watch::Receiver<Arc<Advertisements>>,
    shutdown_rx: watch::Receiver<bool>,
    status_requests_rx: mpsc::Receiver<oneshot::Sender<BgpStatus>>,
    /// Gets the peers with an established session.
    sessions_tx: watch::Sender<BTreeSet<PeerName>>,
    deliveries_tx: watch::Sender<Deliveries>,
    arp_budget: ArpBudget,
}

/// Runs the BGP speaker until shutdown is requested. Then it marks the routes that are not kept with the GRACEFUL_SHUTDOWN
/// community, withdraws them and closes the sessions; all that takes at most three seconds.
async fn run_speaker(
    clock: Clock,
    metrics: BgpMetrics,
    bfd: BfdHandle,
    mut inputs: SpeakerInputs,
    events_tx: mpsc::Sender<PeerEvent>,
) {
    let (keys_tx, keys_rx) = watch::channel(Md5Keys::new());
    let (incoming_tx, mut incoming_rx) = mpsc::channel(INCOMING_QUEUE);
    let _listener = inputs.listens.then(|| {
        AbortOnDrop::spawn("BGP listener", run_listener(BGP_PORT, keys_rx, incoming_tx.clone()))
    });
    let context = SpeakerContext {
        has_control_plane: inputs.has_control_plane,
        clock,
        graceful_restart: inputs.restart_time,
        predecessor: if inputs.restart_time.is_some_and(uptime_exceeds) {
            PreviousSpeaker::Crashed
        } else {
            PreviousSpeaker::Absent
        },
        prefix_limit: PREFIX_LIMIT,
        events_tx,
        sessions_tx: inputs.sessions_tx.clone(),
        deliveries_tx: inputs.deliveries_tx.clone(),
        bfd,
        arp_budget: inputs.arp_budget.clone(),
    };
    let mut speaker = Speaker {
        context,
        metrics,
        peers: BTreeMap::new(),
        keys_tx,
        closing: BTreeSet::new(),
        closing_tasks: JoinSet::new(),
        background: JoinSet::new(),
    };
    let mut advertisements = Arc::new(Advertisements::default());
    inputs.advertisements_rx.mark_changed();
    loop {
        tokio::select! {
            changed = inputs.advertisements_rx.changed() => {
                advertisements = Arc::clone(&inputs.advertisements_rx.borrow_and_update());
                speaker.reconcile_peers(&advertisements);
                if changed.is_err() { break }
            }
            () = signals::wait_for_shutdown(&mut inputs.shutdown_rx) => break,
            Some(incoming) = incoming_rx.recv() => speaker.accept(incoming),
            Some(reply_tx) = inputs.status_requests_rx.recv() => speaker.collect_status(reply_tx),
            Some(Ok(name)) = speaker.closing_tasks.join_next() => {
                speaker.closing.remove(&name);
                speaker.reconcile_peers(&advertisements);
            }
            Some(_) = speaker.background.join_next() => {}
        }
    }
    let text = format!("kube-vip on {} is shutting down", inputs.node);
    let kept = Arc::new(advertisements.prefixes_for(&inputs.kept_routes.in_routers()));
    speaker
        .shut_down(ShutdownRequest {
            reason: ShutdownReason::Restart { text, kept },
            drain: GRACEFUL_SHUTDOWN_DELAY,
        })
        .await;
}

/// The BGP speaker with its peers.
struct Speaker {
    context: SpeakerContext,
    metrics: BgpMetrics,
    peers: BTreeMap<PeerName, PeerHandle>,
    keys_tx: watch::Sender<Md5Keys>,
    /// Removed peers whose sessions are not closed yet.
    closing: BTreeSet<PeerName>,
    closing_tasks: JoinSet<PeerName>,
    /// Status requests in progress, and the sessions during shutdown.
    background: JoinSet<()>,
}

impl Speaker {
    /// Starts, updates and stops peers so that they match `advertisements`.
    fn reconcile_peers(&mut self, advertisements: &Advertisements) {
        let removed = self.peers.extract_if(.., |name, _| !advertisements.peers.contains_key(name));
        for (name, peer) in removed {
            peer.stop(ShutdownRequest {
                reason: ShutdownReason::Deconfigured,
                drain: Duration::ZERO,
            });
            self.closing.insert(name.clone());
            self.closing_tasks.spawn(async move {
                peer.wait_until_stopped().await;
                name
            });
        }
        for (name, config) in &advertisements.peers {
            let desired = desired_session(config, advertisements);
            match self.peers.get(name) {
                Some(peer) => peer.set_desired(desired),
                // The old task removes the metrics of the peer when it ends, so the new one starts after it.
                None if self.closing.contains(name) => {}
                None => {
                    let metrics = PeerMetrics::new(&self.metrics, config);
                    let peer = PeerHandle::start(desired, self.context.clone(), metrics);
                    self.peers.insert(name.clone(), peer);
                }
            }
        }
        self.keys_tx.send_replace(md5_keys(advertisements));
    }

    /// Hands an incoming connection to its peer; connections from unknown addresses are closed.
    fn accept(&self, incoming: IncomingConnection) {
        let from = incoming.from;
        match self.peers.iter().find(|(name, _)| matches_peer(name, from)) {
            Some((_, peer)) => peer.accept(incoming),
            None => tracing::debug!(%from, "closed BGP connection from unknown peer"),
        }
    }

    /// Collects the status of all peers and sends it to `reply_tx`.
    fn collect_status(&mut self, reply_tx: oneshot::Sender<BgpStatus>) {
        let status_requests: Vec<_> = self.peers.values().map(PeerHandle::request_status).collect();
        self.background.spawn(async move {
            let peers = futures::future::join_all(status_requests).await;
            // The requester may have given up.
            let _ = reply_tx.send(BgpStatus { peers: peers.into_iter().flatten().collect() });
        });
    }

    /// Closes every session with `stop` and waits for the end.
    async fn shut_down(mut self, stop: ShutdownRequest) {
        for (_, peer) in std::mem::take(&mut self.peers) {
            peer.stop(stop.clone());
            self.background.spawn(peer.wait_until_stopped());
        }
        while self.background.join_next().await.is_some() {}
        while self.closing_tasks.join_next().await.is_some() {}
    }
}

/// Returns the desired session with the peer of `config`.
fn desired_session(config: &Arc<PeerConfig>, advertisements: &Advertisements) -> DesiredSession {
    let named_routes = advertisements.named_routes.get(&config.name);
    let planned = named_routes.unwrap_or(&advertisements.routes);
    let routes = match with_peer_defaults(planned, config) {
        Cow::Borrowed(_) => Arc::clone(planned),
        Cow::Owned(routes) => Arc::new(routes),
    };
    let desired_routes = DesiredRoutes { routes, complete: advertisements.is_complete };
    DesiredSession {
        config: Arc::clone(config),
        routes: desired_routes,
        is_of_settings: named_routes.is_none(),
        stop: None,
    }
}

/// Returns the TCP MD5 keys for incoming connections. The address of an unnumbered peer is not known in advance: with a
/// password, only this node opens the connection.
fn md5_keys(advertisements: &Advertisements) -> Md5Keys {
    let signed = advertisements.peers.values().filter_map(|config| match &config.name {
        PeerName::Address(address) => Some((*address, config.options.password.clone()?)),
        PeerName::Interface(_) => None,
    });
    signed.collect()
}

/// Returns whether a connection from `from` belongs to the peer `name`.
fn matches_peer(name: &PeerName, from: SocketAddr) -> bool {
    match (name, from) {
        (PeerName::Address(address), _) => *address == from.ip(),
        (PeerName::Interface(interface), SocketAddr::V6(from)) => {
            from.ip().is_unicast_link_local()
                && unnumbered::interface_index(interface)
                    .is_ok_and(|index| index == from.scope_id())
        }
        (PeerName::Interface(_), SocketAddr::V4(_)) => false,
    }
}

/// Returns whether this host has been up for longer than `time`. Then the kernel has kept serving the VIPs that a
/// previous process advertised and that peers may still have; after a reboot they are gone from the kernel.
fn uptime_exceeds(time: Duration) -> bool {
    let uptime = nix::time::clock_gettime(nix::time::ClockId::CLOCK_BOOTTIME);
    uptime.is_ok_and(|uptime| Duration::from(uptime) > time)
}

/// Returns the page with the BGP sessions, as JSON. Without a speaker the list is empty.
fn status_page(
    status_requests_tx: Option<mpsc::Sender<oneshot::Sender<BgpStatus>>>,
) -> StatusHandler {
    Arc::new(move |_client| {
        let status_requests_tx = status_requests_tx.clone();
        Box::pin(async move {
            let status = match status_requests_tx {
                Some(status_requests_tx) => {
                    timeout(STATUS_TIMEOUT, request_status(&status_requests_tx))
                        .await
                        .ok()
                        .flatten()
                }
                None => Some(BgpStatus { peers: Vec::new() }),
            };
            let status = status.ok_or("the BGP speaker does not answer")?;
            serde_json::to_string(&status).map_err(|error| error.to_string())
        })
    })
}

async fn request_status(
    status_requests_tx: &mpsc::Sender<oneshot::Sender<BgpStatus>>,
) -> Option<BgpStatus> {
    let (reply_tx, reply_rx) = oneshot::channel();
    status_requests_tx.send(reply_tx).await.ok()?;
    reply_rx.await.ok()
}
