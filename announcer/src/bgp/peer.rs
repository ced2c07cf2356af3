//! Task of one BGP peer, which runs one session after another, as its configuration changes.

use crate::bfd::BfdHandle;
use crate::bgp::connection::{ConnectionEvent, ConnectionEventSender, ConnectionHandle};
use crate::bgp::events::PeerEvent;
use crate::bgp::listener::IncomingConnection;
use crate::bgp::metrics::PeerMetrics;
use crate::bgp::other_speaker::{self, AttemptWatch, OtherSpeaker};
use crate::bgp::peer_bfd::PeerBfd;
use crate::bgp::session_results::Deliveries;
use crate::bgp::status::{BfdStatus, PeerStatus};
use crate::bgp::{socket, unnumbered};
use announcer_core::bfd::session::PathState;
use announcer_core::bgp::fsm::{
    ConnectionId, DesiredRoutes, PeerFsm, PeerInput, PeerOutput, PreviousSpeaker, SessionEvent,
    SessionSettings, ShutdownReason, ShutdownRequest,
};
use announcer_core::bgp::route_delivery::Delivery;

use announcer_core::bgp::update::encode::LocalAddresses;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use shared::clock::{self, Clock};
use shared::tasks::{self, AbortOnDrop};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::state_machine::StateMachine;

/// Capacity of the queue of incoming connections of the peer.
const INCOMING_QUEUE: usize = 2;
/// Capacity of the queue of status requests.
const STATUS_REQUEST_QUEUE: usize = 2;

/// Timeout of a status request to the task.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The desired session with a peer; only the latest value counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DesiredSession {
    /// Configuration of the session.
    pub(super) config: Arc<PeerConfig>,
    /// Routes to advertise.
    pub(super) routes: DesiredRoutes,
    /// Only peers of the settings get the control-plane address.
    pub(super) is_of_settings: bool,
    /// Set to close the session, with how to do it.
    pub(super) stop: Option<ShutdownRequest>,
}

/// Options and channels that all peers share.
#[derive(Debug, Clone)]
pub(super) struct SpeakerContext {
    pub(super) clock: Clock,
    pub(super) graceful_restart: Option<Duration>,
    pub(super) predecessor: PreviousSpeaker,
    pub(super) prefix_limit: usize,
    /// This process announces the control-plane address by BGP.
    pub(super) has_control_plane: bool,
    pub(super) events_tx: mpsc::Sender<PeerEvent>,
    /// The peers with an established session.
    pub(super) sessions_tx: watch::Sender<BTreeSet<PeerName>>,
    /// Which routes they get.
    pub(super) deliveries_tx: watch::Sender<Deliveries>,
    pub(super) bfd: BfdHandle,
    /// For the discovery of unnumbered peers.
    pub(super) arp_budget: ArpBudget,
}

/// Handle of the task of one peer.
#[derive(Debug)]
pub(super) struct PeerHandle {
    desired_tx: watch::Sender<DesiredSession>,
    incoming_tx: mpsc::Sender<(TcpStream, IpAddr)>,
    status_requests_tx: mpsc::Sender<oneshot::Sender<PeerStatus>>,
    task: AbortOnDrop<()>,
}

impl PeerHandle {
    /// Starts the task, which keeps a session as `desired` until it is stopped.
    pub(super) fn start(
        desired: DesiredSession,
        context: SpeakerContext,
        metrics: PeerMetrics,
    ) -> Self {
        let (desired_tx, desired_rx) = watch::channel(desired);
        let (incoming_tx, incoming_rx) = mpsc::channel(INCOMING_QUEUE);
        let (status_requests_tx, status_requests_rx) = mpsc::channel(STATUS_REQUEST_QUEUE);
        let peer_task = PeerTask { desired_rx, incoming_rx, status_requests_rx, context, metrics };
        Self {
            desired_tx,
            incoming_tx,
            status_requests_tx,
            task: AbortOnDrop::spawn("BGP peer", peer_task.run()),
        }
    }

    /// Replaces the desired session.
    pub(super) fn set_desired(&self, desired: DesiredSession) {
        tasks::send_if_changed(&self.desired_tx, desired);
    }

    /// Closes the session; [`Self::is_stopped`] waits for it.
    pub(super) fn stop(&self, stop: ShutdownRequest) {
        self.desired_tx.send_modify(|desired| desired.stop = Some(stop));
    }

    /// Requests the status; `None` after the timeout.
    pub(super) fn request_status(&self) -> impl Future<Output = Option<PeerStatus>> + Send + use<> {
        let status_requests_tx = self.status_requests_tx.clone();
        let status = async move {
            let (reply_tx, reply_rx) = oneshot::channel();
            status_requests_tx.send(reply_tx).await.ok()?;
            reply_rx.await.ok()
        };
        async { timeout(STATUS_TIMEOUT, status).await.ok().flatten() }
    }

    /// Hands over an incoming connection. It is closed if too many are waiting, or if it is not signed with the peer's
    /// password.
    pub(super) fn accept(&self, IncomingConnection { stream, from, key }: IncomingConnection) {
        if self.desired_tx.borrow().config.options.password == key {
            let _ = self.incoming_tx.try_send((stream, from.ip()));
        } else {
            tracing::debug!(%from, "closed BGP connection without the TCP MD5 password of the peer");
        }
    }

    /// Waits until the session is closed, after [`Self::stop`].
    pub(super) async fn wait_until_stopped(mut self) {
        if self.task.join().await.is_err() {
            tracing::error!(peer = %self.desired_tx.borrow().config.name, "BGP peer task failed");
        }
    }
}

/// Tells other tasks whether the session is established. It is not once this is dropped.
struct SessionPublisher {
    peer: PeerName,
    context: SpeakerContext,
}

impl SessionPublisher {
    fn publish(&self, delivery: Option<Delivery>) {
        let SpeakerContext { sessions_tx, deliveries_tx, .. } = &self.context;
        if deliveries_tx.borrow().get(&self.peer) == delivery.as_ref() {
            return;
        }
        if let Some(delivery) = delivery {
            sessions_tx.send_if_modified(|peers| peers.insert(self.peer.clone()));
            deliveries_tx.send_modify(|all| drop(all.insert(self.peer.clone(), delivery)));
        } else {
            sessions_tx.send_if_modified(|peers| peers.remove(&self.peer));
            deliveries_tx.send_modify(|all| drop(all.remove(&self.peer)));
        }
    }
}

impl Drop for SessionPublisher {
    fn drop(&mut self) {
        self.publish(None);
    }
}

/// The task of one peer.
struct PeerTask {
    desired_rx: watch::Receiver<DesiredSession>,
    incoming_rx: mpsc::Receiver<(TcpStream, IpAddr)>,
    status_requests_rx: mpsc::Receiver<oneshot::Sender<PeerStatus>>,
    context: SpeakerContext,
    metrics: PeerMetrics,
}

impl PeerTask {
    async fn run(mut self) {
        loop {
            let desired = self.desired_rx.borrow_and_update().clone();
            if desired.stop.is_some() {
                return;
            }
            self.run_session(desired).await;
        }
    }

    /// Runs one session, from the first connection attempt to the last message.
    async fn run_session(
        &mut self,
        DesiredSession { config, routes, is_of_settings, .. }: DesiredSession,
    ) {
        let context = &self.context;
        let settings = SessionSettings {
            peer: PeerConfig::clone(&config),
            graceful_restart: context.graceful_restart,
            previous_speaker: context.predecessor,
            prefix_limit: context.prefix_limit,
            seed: RandomState::new().hash_one(()),
        };
        let mut session = SessionDriver::new(
            settings,
            context.clock,
            context.bfd.clone(),
            context.arp_budget.clone(),
        );
        session.other_speaker = OtherSpeaker::new(context.has_control_plane && is_of_settings);
        let mut events = session.handle_input(PeerInput::DesiredRoutes(routes));
        let publisher =
            SessionPublisher { peer: config.name.clone(), context: self.context.clone() };
        while !session.has_stopped() {
            self.queue_events(&session.config, events);
            let status = session.state_machine().status();
            self.metrics.update(&status);
            self.metrics.set_bfd(session.bfd_status());
            publisher.publish(session.state_machine().delivery());
            events = tokio::select! {
                events = session.next_events() => events,
                Some((stream, from)) = self.incoming_rx.recv() => {
                    session.accept(stream, from);
                    Vec::new()
                }
                Some(reply) = self.status_requests_rx.recv() => {
                    // The requester may have given up.
                    let _ = reply.send(session.status());
                    Vec::new()
                }
                changed = self.desired_rx.changed() => {
                    // The handle was dropped without a stop request.
                    if changed.is_err() { return }
                    session.follow(&self.desired_rx.borrow_and_update())
                }
            };
        }
        self.queue_events(&session.config, events);
        session.wait_for_closing_connections().await;
        self.context.predecessor = PreviousSpeaker::Reconfigured;
    }

    /// Queues events for the log. They are dropped while the queue is full, so that no peer can block its task.
    fn queue_events(&self, config: &Arc<PeerConfig>, events: Vec<SessionEvent>) {
        for events in events {
            let _ = self
                .context
                .events_tx
                .try_send(PeerEvent { config: Arc::clone(config), event: events });
        }
    }
}

/// Capacity of the queue of connection events; connections wait while it is full.
const CONNECTION_EVENT_QUEUE: usize = 4;
/// Maximum number of connections at a time, incoming and outgoing. Further incoming ones are closed at once.
const MAX_CONNECTIONS: usize = 4;

/// A session with its I/O. It runs until it has stopped on request.
#[derive(Debug)]
pub(crate) struct SessionDriver {
    state_machine: PeerFsm,
    config: Arc<PeerConfig>,
    clock: Clock,
    connections: BTreeMap<ConnectionId, ConnectionHandle>,
    incoming_count: u64,
    closing: JoinSet<()>,
    connection_events_tx: mpsc::Sender<ConnectionEvent>,
    connection_events_rx: mpsc::Receiver<ConnectionEvent>,
    arp_budget: ArpBudget,
    bfd: BfdHandle,
    /// Starts with the first connection.
    peer_bfd: Option<PeerBfd>,
    other_speaker: OtherSpeaker,
    /// It outlives the connection, which the router may close for that of the other speaker.
    attempt_watch: Option<AttemptWatch>,
    is_stopped: bool,
}

impl SessionDriver {
    /// Creates a session, which starts with the first call of [`Self::next_events`].
    fn new(settings: SessionSettings, clock: Clock, bfd: BfdHandle, arp_budget: ArpBudget) -> Self {
        let (connection_events_tx, connection_events_rx) = mpsc::channel(CONNECTION_EVENT_QUEUE);
        Self {
            config: Arc::new(settings.peer.clone()),
            state_machine: PeerFsm::new(settings),
            clock,
            connections: BTreeMap::new(),
            incoming_count: 0,
            closing: JoinSet::new(),
            connection_events_tx,
            connection_events_rx,
            arp_budget,
            bfd,
            peer_bfd: None,
            other_speaker: OtherSpeaker::default(),
            attempt_watch: None,
            is_stopped: false,
        }
    }

    /// Returns the state machine.
    const fn state_machine(&self) -> &PeerFsm {
        &self.state_machine
    }

    fn status(&self) -> PeerStatus {
        PeerStatus::new(&self.config, &self.state_machine, self.bfd_status(), self.clock.now())
    }

    /// Returns `None` if BFD is not configured.
    fn bfd_status(&self) -> Option<BfdStatus> {
        self.config.options.bfd?;
        let is_up = self.peer_bfd.as_ref().is_some_and(PeerBfd::is_up);
        Some(if is_up { BfdStatus::Up } else { BfdStatus::Down })
    }

    /// Leads the session to the `desired` one.
    fn follow(&mut self, desired: &DesiredSession) -> Vec<SessionEvent> {
        let input = match &desired.stop {
            Some(stop) => PeerInput::Shutdown(stop.clone()),
            None if desired.config.is_same_session(&self.config) => {
                self.config = Arc::clone(&desired.config);
                PeerInput::DesiredRoutes(desired.routes.clone())
            }
            None => PeerInput::Shutdown(ShutdownRequest {
                reason: ShutdownReason::Reconfigured,
                drain: Duration::ZERO,
            }),
        };
        self.handle_input(input)
    }

    /// Waits for a connection event, a BFD change or a timeout, and handles it. Cancellation safe.
    async fn next_events(&mut self) -> Vec<SessionEvent> {
        let deadline = self.state_machine.next_timeout().map(|at| self.clock.instant(at));
        tokio::select! {
            Some(input) = self.connection_events_rx.recv() => {
                if let Some((local, remote)) = input.addresses {
                    self.start_bfd(local, remote);
                    self.watch_for_attempts(local, remote);
                }
                self.handle_input(input.input)
            }
            () = other_speaker::wait_for_attempt(&mut self.attempt_watch) => {
                self.other_speaker.note_seen();
                self.handle_input(PeerInput::OtherSpeakerSeen)
            }
            path = path_changed(&mut self.peer_bfd) => match path {
                PathState::Up => self.handle_input(PeerInput::BfdUp),
                PathState::Down(_) => self.handle_input(PeerInput::BfdDown),
                PathState::Unknown => Vec::new(),
            },
            () = clock::sleep_until(deadline) => {
                let outputs = self.state_machine.handle_timeout(self.clock.now());
                self.execute(outputs)
            }
        }
    }

    /// Passes `input` to the state machine and executes its outputs.
    fn handle_input(&mut self, input: PeerInput) -> Vec<SessionEvent> {
        if let PeerInput::ConnectionLost { connection, .. } = &input {
            self.connections.remove(connection);
        }
        if input == PeerInput::OtherSpeakerSeen {
            // The other program may need the ports of BFD, too.
            self.peer_bfd = None;
            self.attempt_watch = None;
        }
        let outputs = self.state_machine.handle_input(self.clock.now(), input);
        self.execute(outputs)
    }

    /// Adds an incoming connection.
    fn accept(&mut self, stream: TcpStream, peer: IpAddr) {
        if self.connections.len() >= MAX_CONNECTIONS {
            tracing::debug!(peer = %self.config.name, "closed BGP connection, too many connections from this peer");
            return;
        }
        self.incoming_count = self.incoming_count.saturating_add(1);
        let config = Arc::clone(&self.config);
        let other_speaker = self.other_speaker.clone();
        let connecting = async move {
            other_speaker.ensure_absent(&config, stream.peer_addr()?).await?;
            socket::configure_incoming(&stream, &config, peer)?;
            let local = local_addresses(&stream, &config)?;
            Ok((stream, local))
        };
        self.open_connection(ConnectionId::Incoming(self.incoming_count), connecting);
    }

    /// Returns whether the session has stopped.
    const fn has_stopped(&self) -> bool {
        self.is_stopped
    }

    /// Waits until all last messages are sent.
    async fn wait_for_closing_connections(mut self) {
        // Events are not handled any more, and a connection that waits for the full queue would not send its last
        // message.
        self.connection_events_rx.close();
        while self.closing.join_next().await.is_some() {}
    }

    /// Starts BFD between two addresses, if configured. A running BFD session for them is kept: it outlives the BGP
    /// session.
    fn start_bfd(&mut self, local: SocketAddr, remote: SocketAddr) {
        if !self.peer_bfd.as_ref().is_some_and(|running| running.is_between(local, remote)) {
            self.peer_bfd = PeerBfd::start(&self.bfd, &self.config, local, remote);
        }
    }

    fn watch_for_attempts(&mut self, local: SocketAddr, mut remote: SocketAddr) {
        // Beside an incoming connection the watch has to go on ignoring our outgoing one.
        if remote.port() == self.config.options.port || self.attempt_watch.is_none() {
            remote.set_port(self.config.options.port);
            self.other_speaker.watch_beside(&mut self.attempt_watch, local, remote);
        }
    }

    fn open_connection(
        &mut self,
        connection: ConnectionId,
        connecting: impl Future<Output = io::Result<(TcpStream, LocalAddresses)>> + Send + 'static,
    ) {
        let events =
            ConnectionEventSender { connection, events_tx: self.connection_events_tx.clone() };
        self.connections.insert(connection, ConnectionHandle::open(connecting, events));
    }

    fn execute(&mut self, outputs: Vec<PeerOutput>) -> Vec<SessionEvent> {
        let mut session_events = Vec::new();
        for output in outputs {
            match output {
                PeerOutput::Connect(connection) => {
                    let (config, budget) = (Arc::clone(&self.config), self.arp_budget.clone());
                    let connecting =
                        connect(config, self.other_speaker.clone(), budget, self.clock);
                    self.open_connection(connection, connecting);
                }
                PeerOutput::Write { connection, octets } => {
                    if let Some(connection_handle) = self.connections.get(&connection) {
                        connection_handle.write(octets);
                    }
                }
                PeerOutput::Close { connection, last_message } => {
                    let connection_handle = self.connections.remove(&connection);
                    if let (Some(connection_handle), Some(last_message)) =
                        (connection_handle, last_message)
                    {
                        self.closing.spawn(connection_handle.close_after(last_message));
                    }
                }
                PeerOutput::Event(event) => session_events.push(event),
                PeerOutput::Stopped => self.is_stopped = true,
            }
        }
        // Remove the results of finished tasks.
        while self.closing.try_join_next().is_some() {}
        session_events
    }
}

/// Waits for a change of the BFD state; never returns without BFD.
async fn path_changed(peer_bfd: &mut Option<PeerBfd>) -> PathState {
    match peer_bfd {
        Some(peer_bfd) => peer_bfd.changed().await,
        None => std::future::pending().await,
    }
}

/// Connects to the peer; an unnumbered one is discovered first.
async fn connect(
    config: Arc<PeerConfig>,
    other_speaker: OtherSpeaker,
    budget: ArpBudget,
    clock: Clock,
) -> io::Result<(TcpStream, LocalAddresses)> {
    let remote = match &config.name {
        PeerName::Address(ip) => SocketAddr::new(*ip, config.options.port),
        PeerName::Interface(interface) => {
            let (ip, index) =
                unnumbered::discover_link_local_peer(interface, &budget, clock).await?;
            SocketAddrV6::new(ip, config.options.port, 0, index).into()
        }
    };
    other_speaker.ensure_absent(&config, remote).await?;
    let stream = socket::connect(&config, remote).await?;
    let local = local_addresses(&stream, &config)?;
    Ok((stream, local))
}

/// Returns the next hops for this peer: the configured ones, else the local address of the connection.
fn local_addresses(stream: &TcpStream, config: &PeerConfig) -> io::Result<LocalAddresses> {
    let (mut v4, mut v6, mut link_local) = (None, None, None);
    match stream.local_addr()?.ip() {
        IpAddr::V4(ip) => v4 = Some(ip),
        IpAddr::V6(ip) if ip.is_unicast_link_local() => link_local = Some(ip),
        IpAddr::V6(ip) => v6 = Some(ip),
    }
    let configured = config.next_hops;
    // With a configured IPv6 next hop, the link-local address must not attract the traffic to this node.
    let link_local = link_local.filter(|_| configured.v6.is_none());
    Ok(LocalAddresses { v4: configured.v4.or(v4), v6: configured.v6.or(v6), link_local })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bfd::{self, BfdMetrics};
    use crate::bgp::events::tests::peer;
    use announcer_core::bgp::fsm::{PreviousSpeaker, ShutdownReason, ShutdownRequest};
    use announcer_core::bgp::message::{BgpMessage, MessageReader};
    use announcer_core::bgp::notification::ErrorCode;
    use prometheus_client::registry::Registry;
    use std::net::Ipv4Addr;
    use std::time::Duration;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn last_message_is_sent_despite_pending_write() {
        let clock = Clock::start();
        let metrics = BfdMetrics::register(&mut Registry::default());
        let (bfd, _ended) = bfd::start(clock, metrics).unwrap();
        let settings = SessionSettings {
            peer: peer(),
            graceful_restart: None,
            previous_speaker: PreviousSpeaker::Absent,
            prefix_limit: 1,
            seed: 1,
        };
        let mut session = SessionDriver::new(settings, clock, bfd, ArpBudget::default());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut router = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        session.accept(listener.accept().await.unwrap().0, Ipv4Addr::LOCALHOST.into());
        // The OPEN is queued once the connection is known; from then on no events are handled.
        while session.state_machine.status().sent.opens == 0 {
            session.next_events().await;
        }
        let connection = ConnectionId::Incoming(9);
        let busy = || ConnectionEvent { input: PeerInput::Written(connection), addresses: None };
        while session.connection_events_tx.try_send(busy()).is_ok() {}
        let farewell = ShutdownReason::Shutdown("bye".to_owned());
        session.handle_input(PeerInput::Shutdown(ShutdownRequest {
            reason: farewell,
            drain: Duration::ZERO,
        }));
        session.wait_for_closing_connections().await;
        let mut received = Vec::new();
        router.read_to_end(&mut received).await.unwrap();
        let (mut framer, mut octets) = (MessageReader::default(), received.as_slice());
        assert!(matches!(framer.next_message(&mut octets), Ok(Some(BgpMessage::Open(_)))));
        let Ok(Some(BgpMessage::Notification(last_message))) = framer.next_message(&mut octets)
        else {
            panic!("{received:?}")
        };
        assert_eq!(last_message.error_code, ErrorCode::ADMINISTRATIVE_SHUTDOWN);
    }
}
