//! BGP speaker: advertises the prefixes that this node serves to its peers, and withdraws them before the node stops
//! serving them.
//!
//! ```text
//!   Advertisements (peers, routes) ---> Speaker ---> a PeerTask for each peer, which runs one session after the other
//!                                          ^          SessionDriver: the state machine in `protocols` with its I/O
//!   incoming connections (listener) -------+          ConnectionHandle: one TCP connection
//! ```
//!
//! A peer that sends invalid data, floods or does not read only breaks its own session: all queues between it and the
//! rest are bounded, and nothing waits for it.

pub mod connection;
pub mod events;
pub mod listener;
pub mod metrics;
pub mod peer;
pub mod socket;
pub mod socket_options;
pub mod status;
pub mod unnumbered;

use crate::bfd::{self, BfdHandle, BfdMetrics};
use crate::bgp::events::{PeerEvent, run_event_reporter};
use crate::bgp::listener::{IncomingConnection, Md5Keys, run_listener};
use crate::bgp::metrics::{BgpMetrics, PeerMetrics};
use crate::bgp::peer::{DesiredSession, PeerHandle, SpeakerContext};
use crate::bgp::status::BgpStatus;
use announcer_core::bgp::fsm::{DesiredRoutes, PreviousSpeaker, ShutdownReason, ShutdownRequest};
use announcer_core::bgp::routes::Routes;
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use shared::clock::Clock;
use shared::events::EventRecorder;
use shared::http_admin::StatusHandler;
use shared::signals;
use shared::tasks::AbortOnDrop;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::kubernetes::NodeName;

/// Capacity of the queue of incoming connections; the listener waits while it is full.
const INCOMING_QUEUE: usize = 16;
/// Maximum number of received prefixes that are counted per peer.
const PREFIX_LIMIT: usize = 100_000;
/// Time between marking routes with the GRACEFUL_SHUTDOWN community (RFC 8326) and withdrawing them when the process
/// ends: routers switch to other paths meanwhile.
const GRACEFUL_SHUTDOWN_DELAY: Duration = Duration::from_millis(1_500);

/// The BGP peers and the routes that they get.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advertisements {
    /// The peers, by name.
    pub peers: BTreeMap<PeerName, Arc<PeerConfig>>,
    /// The routes; [`PeerConfig::routes_with_defaults`] adapts them to each peer.
    pub routes: Arc<Routes>,
    /// Whether these are all routes; false until all watches have delivered their first list.
    pub is_complete: bool,
}

impl Advertisements {
    /// Advertises `routes` to `peers`; `complete` says whether these are all routes.
    #[must_use]
    pub fn new(peers: Vec<PeerConfig>, routes: Routes, is_complete: bool) -> Self {
        let peers = peers.into_iter().map(|config| (config.name.clone(), Arc::new(config)));
        Self { peers: peers.collect(), routes: Arc::new(routes), is_complete }
    }
}

/// Options of the BGP speaker.
#[derive(Debug, Clone)]
pub struct SpeakerOptions {
    /// Name of this node, sent to peers as reason for the shutdown.
    pub node: NodeName,
    /// Port to listen on; `None` for outgoing connections only.
    pub listen: Option<u16>,
    /// Graceful restart time: how long peers keep our routes after a crash (RFC 4724).
    pub graceful_restart: Option<Duration>,
}

/// Receivers of the BGP speaker.
#[derive(Debug)]
pub struct SpeakerInputs {
    /// The peers and routes.
    pub advertisements_rx: watch::Receiver<Arc<Advertisements>>,
    /// Shutdown request.
    pub shutdown_rx: watch::Receiver<bool>,
    /// Status requests.
    pub status_requests_rx: mpsc::Receiver<oneshot::Sender<BgpStatus>>,
}

/// Runs the BGP speaker until shutdown is requested. Then it marks all routes with the GRACEFUL_SHUTDOWN community,
/// withdraws them and closes the sessions with a notification; all that takes at most three seconds.
pub async fn run_speaker(
    options: SpeakerOptions,
    clock: Clock,
    metrics: BgpMetrics,
    bfd: BfdHandle,
    mut inputs: SpeakerInputs,
    events_tx: mpsc::Sender<PeerEvent>,
) {
    let (keys_tx, keys_rx) = watch::channel(Md5Keys::new());
    let (incoming_tx, mut incoming_rx) = mpsc::channel(INCOMING_QUEUE);
    let _listening = options
        .listen
        .map(|port| AbortOnDrop::spawn(run_listener(port, keys_rx, incoming_tx.clone())));
    let context = SpeakerContext {
        clock,
        graceful_restart: options.graceful_restart,
        predecessor: match options.graceful_restart {
            Some(time) if uptime_exceeds(time) => PreviousSpeaker::Crashed,
            _ => PreviousSpeaker::Absent,
        },
        prefix_limit: PREFIX_LIMIT,
        events_tx,
        bfd,
    };
    let (peers, background) = (BTreeMap::new(), JoinSet::new());
    let mut speaker = Speaker { context, metrics, peers, keys_tx, background };
    inputs.advertisements_rx.mark_changed();
    loop {
        tokio::select! {
            changed = inputs.advertisements_rx.changed() => {
                let advertisements = Arc::clone(&inputs.advertisements_rx.borrow_and_update());
                speaker.reconcile_peers(&advertisements);
                if changed.is_err() { break }
            }
            () = signals::wait_for_shutdown(&mut inputs.shutdown_rx) => break,
            Some(incoming) = incoming_rx.recv() => speaker.accept(incoming),
            Some(reply_tx) = inputs.status_requests_rx.recv() => speaker.collect_status(reply_tx),
            Some(_) = speaker.background.join_next() => {}
        }
    }
    let text = format!("kube-vip on {} is shutting down", options.node);
    speaker
        .shut_down(ShutdownRequest {
            reason: ShutdownReason::Shutdown(text),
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
    /// Sessions that are closing, and status requests in progress.
    background: JoinSet<()>,
}

impl Speaker {
    /// Starts, updates and stops peers so that they match `advertisements`.
    fn reconcile_peers(&mut self, advertisements: &Advertisements) {
        let removed = self.peers.extract_if(.., |name, _| !advertisements.peers.contains_key(name));
        for (_, peer) in removed {
            peer.stop(ShutdownRequest {
                reason: ShutdownReason::Deconfigured,
                drain: Duration::ZERO,
            });
            self.background.spawn(peer.stopped());
        }
        for (name, config) in &advertisements.peers {
            let desired = desired_session(config, advertisements);
            match self.peers.get(name) {
                Some(peer) => peer.set_desired(desired),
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
        let status_requests: Vec<_> = self.peers.values().map(PeerHandle::status).collect();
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
            self.background.spawn(peer.stopped());
        }
        while self.background.join_next().await.is_some() {}
    }
}

/// Returns the desired session with the peer of `config`.
fn desired_session(config: &Arc<PeerConfig>, advertisements: &Advertisements) -> DesiredSession {
    let routes = match config.routes_with_defaults(&advertisements.routes) {
        Cow::Borrowed(_) => Arc::clone(&advertisements.routes),
        Cow::Owned(routes) => Arc::new(routes),
    };
    let desired_routes = DesiredRoutes { routes, complete: advertisements.is_complete };
    DesiredSession { config: Arc::clone(config), routes: desired_routes, stop: None }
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
        (PeerName::Interface(link), SocketAddr::V6(from)) => {
            from.ip().is_unicast_link_local()
                && unnumbered::interface_index(link).is_ok_and(|index| index == from.scope_id())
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

// Handle of the BGP speaker for the rest of the program, and its status provider.

/// Capacity of the queue of session events; further events are dropped.
const PEER_EVENT_QUEUE: usize = 1_024;
/// Capacity of the queue of status requests.
const STATUS_REQUEST_QUEUE: usize = 8;
/// Timeout of a status request; each peer has one second of it.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Handle of the BGP speaker, which is aborted on drop.
#[derive(Debug)]
pub struct SpeakerHandle {
    /// The peers and the routes to advertise.
    pub advertisements_tx: watch::Sender<Arc<Advertisements>>,
    shutdown_tx: watch::Sender<bool>,
    status_requests_tx: mpsc::Sender<oneshot::Sender<BgpStatus>>,
    task: AbortOnDrop<()>,
    bfd_ended: oneshot::Receiver<()>,
    _event_reporter: AbortOnDrop<()>,
}

impl SpeakerHandle {
    /// Starts the speaker, without peers, and the BFD thread.
    ///
    /// # Errors
    /// The BFD thread cannot be started.
    pub fn start(
        options: SpeakerOptions,
        clock: Clock,
        (metrics, bfd_metrics): (BgpMetrics, BfdMetrics),
        recorder: EventRecorder,
    ) -> anyhow::Result<Self> {
        let (bfd_handle, bfd_ended) = bfd::start(clock, bfd_metrics)?;
        let (advertisements_tx, advertisements_rx) = watch::channel(Arc::default());
        let (shutdown_tx, shutdown_rx) = watch::channel(false);
        let (status_requests_tx, status_requests_rx) = mpsc::channel(STATUS_REQUEST_QUEUE);
        let (events_tx, events_rx) = mpsc::channel(PEER_EVENT_QUEUE);
        let event_reporter =
            AbortOnDrop::spawn(run_event_reporter(options.node.clone(), recorder, events_rx));
        let inputs = SpeakerInputs { advertisements_rx, shutdown_rx, status_requests_rx };
        let task =
            AbortOnDrop::spawn(run_speaker(options, clock, metrics, bfd_handle, inputs, events_tx));
        Ok(Self {
            advertisements_tx,
            shutdown_tx,
            status_requests_tx,
            task,
            bfd_ended,
            _event_reporter: event_reporter,
        })
    }

    /// Waits until the speaker or the BFD thread ends, which is a failure without a shutdown request.
    pub async fn ended(&mut self) {
        // The caller needs no result: either end is fatal.
        tokio::select! {
            _ = self.task.join() => {}
            _ = &mut self.bfd_ended => {}
        }
    }

    /// Withdraws the routes, closes every session and waits for the end.
    pub async fn shut_down(mut self) {
        self.shutdown_tx.send_replace(true);
        let _ = self.task.join().await;
    }
}

/// Returns the status provider of BGP sessions, as JSON. Without a speaker the list is empty.
#[must_use]
pub fn status_provider(speaker: Option<&SpeakerHandle>) -> StatusHandler {
    let status_requests_tx = speaker.map(|speaker| speaker.status_requests_tx.clone());
    Arc::new(move || {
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
