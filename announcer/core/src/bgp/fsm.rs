//! State machine of the session with one peer (RFC 4271 section 8), for a speaker that only advertises routes.
//!
//! ```text
//!   driver                                              session
//!     | ------ DesiredRoutes, BfdUp, BfdDown, Shutdown ---> |
//!     | <----- Connect ------------------------------------ |
//!     | ------ Connected, ConnectionLost -----------------> |
//!     | <----- Write -------------------------------------- |   one at a time
//!     | ------ Written, Received -------------------------> |
//!     | <----- Close, Event, Stopped ---------------------- |
//! ```
//!
//! The driver is a loop around this [`StateMachine`]: it calls `handle_timeout` at once and at each `next_timeout`, passes
//! in what happened, and executes the outputs. It needs no knowledge of BGP. At most one batch of routes is being
//! written to a peer at any time, so a slow peer costs time, but no memory.

use crate::bgp::connection::{ConnectionState, PeerConnection};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::routes::{Routes, collect_routes};
use crate::bgp::session_status::{CloseReason, SessionParams, SessionStats};
use crate::bgp::update::decode::AttributeError;
use crate::bgp::update::encode::{LocalAddresses, NotAdvertisedReason};
use crate::model::bgp_peer::{DEFAULT_HOLD_TIME, FALLBACK_HOLD_TIME, PeerConfig};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::backoff::Backoff;
use types::bgp::Attributes;
use types::hash::hash64;
use types::state_machine::{StateMachine, Time};

/// State machine of one peer.
#[derive(Debug)]
pub struct PeerFsm {
    pub(super) settings: SessionSettings,
    pub(super) desired_routes: DesiredRoutes,
    pub(super) connect_retry: ConnectRetry,
    /// At most three: the established one or the one that we opened, and one that the peer has just opened.
    pub(super) connections: BTreeMap<ConnectionId, PeerConnection>,
    pub(super) shutdown: Option<ShutdownState>,
    pub(super) stopped: bool,
    /// The peer has just rejected an OPEN with capabilities (RFC 5492 section 3).
    pub(super) peer_rejects_capabilities: bool,
    /// The hold time to offer if the user has set none.
    pub(super) default_hold_time: Duration,
    pub(super) stats: SessionStats,
    pub(super) outputs: Vec<PeerOutput>,
}

impl PeerFsm {
    /// Creates a session without any routes, which connects at the first `handle_timeout`.
    #[must_use]
    pub fn new(settings: SessionSettings) -> Self {
        Self {
            connect_retry: ConnectRetry::new(settings.seed),
            settings,
            desired_routes: DesiredRoutes::default(),
            connections: BTreeMap::new(),
            shutdown: None,
            stopped: false,
            peer_rejects_capabilities: false,
            default_hold_time: DEFAULT_HOLD_TIME,
            stats: SessionStats::new(),
            outputs: Vec::new(),
        }
    }

    fn is_established(&self) -> bool {
        self.connections.values().any(PeerConnection::is_established)
    }

    /// Returns whether a new connection attempt may begin.
    fn needs_connection(&self) -> bool {
        let blocks_connect = |(connection, existing): (&ConnectionId, &PeerConnection)| {
            matches!(connection, ConnectionId::Outgoing(_))
                || existing.negotiated_session().is_some()
        };
        self.shutdown.is_none() && !self.connections.iter().any(blocks_connect)
    }

    pub(super) fn abort_connect(&mut self) {
        if let Some(attempt) = self.connect_retry.abort() {
            self.request_close(attempt, None);
        }
    }

    /// Starts a connection attempt if one is due, or aborts one that timed out.
    fn connect_or_time_out(&mut self, now: Time) {
        if self.connect_retry.next_timer(self.needs_connection()).is_none_or(|due| now < due) {
            return;
        }
        if let Some(attempt) = self.connect_retry.abort() {
            self.request_close(attempt, None);
            self.connect_retry.schedule_retry(now);
            self.on_not_established(now, CloseReason::ConnectTimeout);
        } else {
            self.outputs.push(PeerOutput::Connect(self.connect_retry.start(now)));
        }
    }

    /// Closes connections whose hold timer or send hold timer has expired.
    fn check_timers(&mut self, now: Time) {
        let expired = self.connections.iter_mut();
        let expired = expired.filter_map(|(id, peer_connection)| {
            Some((*id, peer_connection.check_hold_timers(now)?))
        });
        for (connection, cause) in expired.collect::<Vec<_>>() {
            self.close_with_notification(now, connection, cause.into());
        }
    }

    /// Closes all connections: if BFD cannot reach the peer, other packets cannot either (RFC 5882 section 4.3).
    fn on_bfd_down(&mut self, now: Time) {
        let all: Vec<_> = self.connections.keys().copied().collect();
        all.into_iter().for_each(|connection| {
            self.close_with_notification(now, connection, ErrorCode::BFD_DOWN.into())
        });
    }

    /// Closes all connections, because a router has one session with a host. Without a NOTIFICATION it keeps our routes for a while.
    fn yield_to_other_speaker(&mut self, now: Time) {
        self.abort_connect();
        for connection in Vec::from_iter(self.connections.keys().copied()) {
            self.request_close(connection, None);
            self.on_closed(now, connection, CloseReason::OtherSpeaker);
        }
        self.connect_retry.schedule_retry(now);
        self.on_not_established(now, CloseReason::OtherSpeaker);
    }

    /// Writes pending messages, updates the statistics and returns all outputs.
    fn finish_input(&mut self, now: Time) -> Vec<PeerOutput> {
        self.write_pending(now);
        let is_finished = self.shutdown.is_some() && self.connections.is_empty();
        if is_finished && !std::mem::replace(&mut self.stopped, true) {
            self.outputs.push(PeerOutput::Stopped);
        }
        self.stats.set_state(now, self.current_state());
        std::mem::take(&mut self.outputs)
    }
}

impl StateMachine for PeerFsm {
    type Input = PeerInput;
    type Output = PeerOutput;

    fn handle_input(&mut self, now: Time, input: PeerInput) -> Vec<PeerOutput> {
        match input {
            PeerInput::DesiredRoutes(desired_routes) => self.set_routes(now, desired_routes),
            PeerInput::Connected { connection, local } => self.on_connected(now, connection, local),
            PeerInput::Received { connection, octets } => self.on_bytes(now, connection, &octets),
            PeerInput::Written(connection) => {
                if let Some(peer_connection) = self.connections.get_mut(&connection) {
                    peer_connection.write_started = None;
                }
            }
            PeerInput::ConnectionLost { connection, error } => {
                self.on_connection_lost(now, connection, error)
            }
            PeerInput::OtherSpeakerSeen => self.yield_to_other_speaker(now),
            PeerInput::BfdUp => self.connect_retry.retry_now(now),
            PeerInput::BfdDown => self.on_bfd_down(now),
            PeerInput::Shutdown(stop) => self.shut_down(now, stop),
        }
        self.finish_input(now)
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<PeerOutput> {
        self.check_timers(now);
        self.advance_shutdown(now);
        self.connect_or_time_out(now);
        self.finish_input(now)
    }

    fn next_timeout(&self) -> Option<Time> {
        let connection_timers = self.connections.values().filter_map(PeerConnection::next_timer);
        let own_timers =
            [self.connect_retry.next_timer(self.needs_connection()), self.next_shutdown_step()];
        connection_timers.chain(own_timers.into_iter().flatten()).min()
    }
}

/// Settings of a session. To change them, replace the session: stop it with [`ShutdownReason::Reconfigured`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionSettings {
    /// Configuration of the peer.
    pub peer: PeerConfig,
    /// Time for which the peer should keep our routes if this process disappears (RFC 4724); whole seconds, at most
    /// 4095. `None` disables graceful restart.
    pub graceful_restart: Option<Duration>,
    /// Previous speaker on this node.
    pub previous_speaker: PreviousSpeaker,
    /// Maximum number of received prefixes that are counted. Received routes are never used.
    pub prefix_limit: usize,
    /// Seed for jitter; it should differ between peers and processes, so that they do not send at the same time.
    pub seed: u64,
}

/// Speaker that recently advertised routes to the peer from this node, as far as the peer may remember it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PreviousSpeaker {
    /// None: the node has just booted, or all routes were withdrawn.
    Absent,
    /// Session of this process, stopped with [`ShutdownReason::Reconfigured`].
    Reconfigured,
    /// Process that disappeared without closing its session. The kernel still forwarded traffic for its routes.
    Crashed,
}

/// TCP connection with the peer, or the attempt to open one. Numbers are never reused within a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConnectionId {
    /// Opened by this node. The session assigns the number.
    Outgoing(u64),
    /// Opened by the peer. The caller, which accepts the connection, assigns the number.
    Incoming(u64),
}

/// Input of a [`PeerFsm`]. Inputs for a connection that was closed, by either side, are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerInput {
    /// The complete set of routes to be advertised. It replaces the previous one.
    DesiredRoutes(DesiredRoutes),
    /// A connection is open: one requested by [`PeerOutput::Connect`], or one opened by the peer.
    Connected {
        /// The connection.
        connection: ConnectionId,
        /// Addresses by which the peer can reach this node: that of the connection, and those of its interface.
        local: LocalAddresses,
    },
    /// Bytes were received; they can end anywhere in a message.
    Received {
        /// The connection.
        connection: ConnectionId,
        /// Received bytes.
        octets: Vec<u8>,
    },
    /// The kernel has accepted all bytes of the last [`PeerOutput::Write`].
    Written(ConnectionId),
    /// A connection attempt failed, or the connection was closed.
    ConnectionLost {
        /// The connection.
        connection: ConnectionId,
        /// Error text for logs, for example `connection refused`.
        error: String,
    },
    /// Another program on this host has a session with the peer, or tries to get one.
    OtherSpeakerSeen,
    /// BFD reaches the peer.
    BfdUp,
    /// BFD no longer reaches the peer. Not to be sent if it never did.
    BfdDown,
    /// Shut down the session. A second one replaces the first and may be faster.
    Shutdown(ShutdownRequest),
}

/// All routes that the peer should have.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DesiredRoutes {
    /// Routes.
    pub routes: Arc<Routes>,
    /// Whether the routes are complete. Until then no End-of-RIB is sent, and a peer that preserved routes from before
    /// a restart keeps them.
    pub complete: bool,
}

/// Shutdown of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShutdownRequest {
    /// Reason.
    pub reason: ShutdownReason,
    /// Time for which all routes are advertised with the GRACEFUL_SHUTDOWN community (RFC 8326). Then they are
    /// withdrawn, and the session is closed one second later: keep serving traffic until [`PeerOutput::Stopped`]. Zero: the
    /// session is closed immediately.
    pub drain: Duration,
}

/// Reason for a shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShutdownReason {
    /// This process or node shuts down: the peer drops our routes immediately, also with graceful restart. The text
    /// appears in its log (RFC 9003).
    Shutdown(String),
    /// This process ends, and the kernel goes on serving. A peer with graceful restart keeps some routes for the next
    /// process. For other peers, and without any such route, it is the same as [`Self::Shutdown`].
    Restart {
        /// Text for the log of the peer.
        text: String,
        /// Prefixes that are neither drained nor withdrawn.
        kept: Arc<BTreeSet<IpNet>>,
    },
    /// The peer was removed from the configuration; its routes are handled in the same way.
    Deconfigured,
    /// The session is replaced by one with other settings: the peer keeps our routes, if it can.
    Reconfigured,
}

/// Output of a [`PeerFsm`], to be executed in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerOutput {
    /// Open a connection to the peer. [`PeerInput::Connected`] or [`PeerInput::ConnectionLost`] is the reply; the session has a timeout
    /// of its own.
    Connect(ConnectionId),
    /// Write all these bytes, then send [`PeerInput::Written`]. Until then there is no second write for the connection.
    Write {
        /// The connection.
        connection: ConnectionId,
        /// Complete messages.
        octets: Vec<u8>,
    },
    /// Abort the attempt, or close the connection. No further inputs for it are needed.
    Close {
        /// The connection.
        connection: ConnectionId,
        /// Last message, to be sent behind any pending write. Try for one second, then close such that the peer can
        /// still read it: shut down writing, and read until the peer closes, too, for at most one more second. `None`:
        /// close immediately.
        last_message: Option<Vec<u8>>,
    },
    /// Report this event to the operator.
    Event(SessionEvent),
    /// The session is shut down. It needs no further inputs; connections may still be closing.
    Stopped,
}

/// Event for logs and Kubernetes Events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SessionEvent {
    /// The session is established.
    Established(SessionParams),
    /// An established session was closed.
    Closed(CloseReason),
    /// A session could not be established; repeated only for a new reason.
    NotEstablished(CloseReason),
    /// Both BFD and graceful restart are enabled: with BFD, the peer drops the routes of an unreachable node
    /// immediately, with graceful restart it keeps them. BFD takes precedence (RFC 5882 section 4.3), so a crash
    /// withdraws our routes.
    GracefulRestartDisabled,
    /// Some routes cannot be advertised to this peer; repeated if their number changes.
    RoutesNotAdvertised {
        /// Number of prefixes.
        count: usize,
        /// One of the prefixes.
        example: IpNet,
        /// Reason for that prefix.
        reason: NotAdvertisedReason,
    },
    /// The peer advertises more than this number of prefixes, which has no further effect. Reported once per session.
    PrefixLimitExceeded(usize),
    /// The peer sent malformed path attributes, which does not close the session (RFC 7606). Reported once per session.
    MalformedAttributes(AttributeError),
}

/// Timeout of a connection attempt. A peer with a TCP MD5 password does not even reject connections if nothing listens.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Delays after failed attempts.
const CONNECT_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(1), max: Duration::from_secs(10) };

/// Timer and state of outgoing connection attempts.
#[derive(Debug, Clone)]
pub(crate) struct ConnectRetry {
    /// Seed of the jitter, incremented with each use.
    jitter_seed: u64,
    /// Number of attempts so far.
    count: u64,
    /// Current attempt and its timeout.
    current: Option<(ConnectionId, Time)>,
    /// Time of the next attempt.
    next: Time,
    /// Failures in a row.
    failures: u32,
}

impl ConnectRetry {
    const fn new(seed: u64) -> Self {
        Self { jitter_seed: seed, count: 0, current: None, next: Time::START, failures: 0 }
    }

    /// Returns the time of the next timeout or attempt; `needs_connection`: whether a new attempt may begin.
    fn next_timer(&self, needs_connection: bool) -> Option<Time> {
        self.current.map_or_else(|| needs_connection.then_some(self.next), |(_, until)| Some(until))
    }

    pub(super) const fn is_under_way(&self) -> bool {
        self.current.is_some()
    }

    /// Aborts the current attempt and returns it.
    fn abort(&mut self) -> Option<ConnectionId> {
        self.current.take().map(|(connection, _)| connection)
    }

    fn start(&mut self, now: Time) -> ConnectionId {
        self.count += 1;
        let connection = ConnectionId::Outgoing(self.count);
        self.current = Some((connection, now + CONNECT_TIMEOUT));
        connection
    }

    /// Ends the current attempt if it is `connection`, and returns whether it was.
    pub(super) fn finish(&mut self, connection: ConnectionId) -> bool {
        self.current.take_if(|(current, _)| *current == connection).is_some()
    }

    /// Schedules the next attempt after a failure.
    fn schedule_retry(&mut self, now: Time) {
        self.next = now + self.with_jitter(CONNECT_BACKOFF.delay(self.failures));
        self.failures = self.failures.saturating_add(1);
    }

    /// Schedules the next attempt immediately, because it is likely to succeed.
    fn retry_now(&mut self, now: Time) {
        self.next = now;
        self.failures = 0;
    }

    /// Delays the next attempt, because the peer has just connected: its connection gets as much time as one of ours.
    pub(super) fn defer(&mut self, now: Time) {
        self.next = self.next.max(now + CONNECT_TIMEOUT);
    }

    /// Returns `period` minus a jitter of up to 25 % (RFC 4271 section 10).
    pub(super) fn with_jitter(&mut self, period: Duration) -> Duration {
        self.jitter_seed = self.jitter_seed.wrapping_add(1);
        let thousandths = u32::try_from(hash64(&self.jitter_seed.to_be_bytes()) % 250).unwrap_or(0);
        period.saturating_sub(period * thousandths / 1000)
    }
}

/// Time between withdrawing the routes and closing the session, in which routers update their tables. This node still
/// serves traffic.
const WITHDRAW_DELAY: Duration = Duration::from_secs(1);

/// State of a graceful shutdown (RFC 8326): routers are asked to prefer other paths while ours still work, then our routes
/// are withdrawn, and only then the session is closed.
#[derive(Debug, Clone)]
pub(crate) struct ShutdownState {
    reason: ShutdownReason,
    /// Prefixes that this peer keeps after the session.
    kept: BTreeSet<IpNet>,
    /// Time at which all other routes are withdrawn; until then they have the GRACEFUL_SHUTDOWN community.
    withdraw_at: Time,
    /// Time at which the session is closed.
    close_at: Time,
}

impl ShutdownState {
    /// Returns `routes` with the GRACEFUL_SHUTDOWN community on those that will be withdrawn.
    fn draining(&self, routes: &Routes) -> Routes {
        let mut marked = Vec::new();
        for (prefix, attributes) in routes {
            if self.kept.contains(prefix) {
                marked.push((*prefix, Attributes::clone(attributes)));
            } else {
                marked.push((*prefix, attributes.with_graceful_shutdown()));
            }
        }
        collect_routes(marked)
    }
}

impl PeerFsm {
    fn shut_down(&mut self, now: Time, request: ShutdownRequest) {
        self.abort_connect();
        let not_established =
            self.connections.iter().filter(|(_, connection)| !connection.is_established());
        let not_established: Vec<_> = not_established.map(|(connection, _)| *connection).collect();
        not_established
            .into_iter()
            .for_each(|connection| self.close_for_shutdown(now, connection, &request.reason));
        let withdraw_at = now + request.drain;
        let kept = self.kept_prefixes(&request.reason);
        let skip_drain = request.drain.is_zero() || self.advertises_only(&kept);
        let close_at = if skip_drain { now } else { withdraw_at + WITHDRAW_DELAY };
        self.shutdown = Some(ShutdownState { reason: request.reason, kept, withdraw_at, close_at });
        self.set_routes(now, self.desired_routes.clone());
        self.advance_shutdown(now);
    }

    /// Returns the prefixes that the peer is to keep after a shutdown for `reason`.
    fn kept_prefixes(&self, reason: &ShutdownReason) -> BTreeSet<IpNet> {
        let ShutdownReason::Restart { kept, .. } = reason else { return BTreeSet::new() };
        let mut sessions = self.connections.values().filter_map(PeerConnection::negotiated_session);
        if !sessions.any(|session| session.preserves_routes) {
            return BTreeSet::new();
        }
        self.desired_routes.routes.keys().copied().filter(|prefix| kept.contains(prefix)).collect()
    }

    fn advertises_only(&self, prefixes: &BTreeSet<IpNet>) -> bool {
        self.desired_routes.routes.keys().all(|prefix| prefixes.contains(prefix))
    }

    /// Executes the next step of the shutdown, if it is due.
    fn advance_shutdown(&mut self, now: Time) {
        let Some(shutdown) = self.shutdown.clone() else { return };
        if now >= shutdown.close_at {
            let all: Vec<_> = self.connections.keys().copied().collect();
            all.into_iter()
                .for_each(|connection| self.close_for_shutdown(now, connection, &shutdown.reason));
        } else if now >= shutdown.withdraw_at {
            let mut routes = Routes::clone(&self.desired_routes.routes);
            routes.retain(|prefix, _| shutdown.kept.contains(prefix));
            self.set_desired_routes(DesiredRoutes { routes: Arc::new(routes), complete: true });
        }
    }

    /// Returns the time of the next step.
    fn next_shutdown_step(&self) -> Option<Time> {
        let shutdown = self.shutdown.as_ref().filter(|_| !self.connections.is_empty())?;
        let withdrawn = self.advertises_only(&shutdown.kept);
        Some(if withdrawn { shutdown.close_at } else { shutdown.withdraw_at })
    }

    /// Replaces the routes to be advertised.
    fn set_routes(&mut self, now: Time, desired_routes: DesiredRoutes) {
        match &self.shutdown {
            None => self.set_desired_routes(desired_routes),
            Some(shutdown) if now < shutdown.withdraw_at => {
                let routes = Arc::new(shutdown.draining(&desired_routes.routes));
                self.set_desired_routes(DesiredRoutes { routes, ..desired_routes });
            }
            Some(_) => {}
        }
    }

    fn set_desired_routes(&mut self, desired_routes: DesiredRoutes) {
        if !Arc::ptr_eq(&self.desired_routes.routes, &desired_routes.routes) {
            for peer_connection in self.connections.values_mut() {
                peer_connection.mark_changed();
            }
        }
        self.desired_routes = desired_routes;
    }

    /// Closes a connection because of the shutdown.
    fn close_for_shutdown(&mut self, now: Time, connection: ConnectionId, reason: &ShutdownReason) {
        if self.shutdown.as_ref().is_some_and(|shutdown| !shutdown.kept.is_empty()) {
            // A NOTIFICATION would make the peer drop the routes (RFC 4724 section 4).
            self.request_close(connection, None);
            return self.on_closed(now, connection, CloseReason::Restart);
        }
        let notification = match reason {
            ShutdownReason::Shutdown(text) | ShutdownReason::Restart { text, .. } => {
                Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, text)
            }
            ShutdownReason::Deconfigured => ErrorCode::PEER_DECONFIGURED.into(),
            ShutdownReason::Reconfigured => {
                return self.close_replaced(now, connection, ErrorCode::OTHER_CONFIGURATION_CHANGE);
            }
        };
        let negotiated_session =
            self.connections.get(&connection).and_then(PeerConnection::negotiated_session);
        let notification = match negotiated_session {
            Some(negotiated_session) => negotiated_session.hard_reset_if_needed(notification),
            None => notification,
        };
        self.close_with_notification(now, connection, notification);
    }
}

/// After a session of at least this duration, the next connection attempt begins immediately.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// Longest time for which a router refuses connections after an error.
const ERROR_WAIT_TIME: Duration = Duration::from_mins(5);

impl PeerFsm {
    /// Closes a connection with a NOTIFICATION.
    pub(super) fn close_with_notification(
        &mut self,
        now: Time,
        connection: ConnectionId,
        notification: Notification,
    ) {
        self.request_close(connection, Some(&notification));
        self.on_closed(now, connection, CloseReason::NotificationSent(notification));
    }

    /// Closes a connection that is replaced by another one. A peer with graceful restart usually keeps our routes only
    /// if there is no NOTIFICATION, and it may consider this connection established already.
    pub(super) fn close_replaced(
        &mut self,
        now: Time,
        connection: ConnectionId,
        error_code: ErrorCode,
    ) {
        let negotiated_session =
            self.connections.get(&connection).and_then(PeerConnection::negotiated_session);
        if negotiated_session.is_some_and(|session| {
            session.preserves_routes && !session.preserves_after_notification
        }) {
            self.request_close(connection, None);
            self.on_closed(now, connection, CloseReason::NotificationSent(error_code.into()));
        } else {
            self.close_with_notification(now, connection, error_code.into());
        }
    }

    /// Requests the driver to close a connection.
    pub(super) fn request_close(
        &mut self,
        connection: ConnectionId,
        notification: Option<&Notification>,
    ) {
        self.stats.sent.notifications += u64::from(notification.is_some());
        let last_message = notification.map(Notification::encode);
        self.outputs.push(PeerOutput::Close { connection, last_message });
    }

    /// Handles a lost connection or a failed attempt.
    fn on_connection_lost(&mut self, now: Time, connection: ConnectionId, error: String) {
        if self.connect_retry.finish(connection) {
            self.connect_retry.schedule_retry(now);
            self.on_not_established(now, CloseReason::ConnectionLost(error));
        } else {
            self.on_closed(now, connection, CloseReason::ConnectionLost(error));
        }
    }

    /// Removes a closed connection, schedules the next attempt and reports the event.
    pub(super) fn on_closed(&mut self, now: Time, connection: ConnectionId, reason: CloseReason) {
        let Some(peer_connection) = self.connections.remove(&connection) else { return };
        if needs_longer_hold_time(&peer_connection.state, &reason) {
            self.default_hold_time = FALLBACK_HOLD_TIME;
        }
        let reason = reason.in_state(peer_connection.rfc_state());
        let rejection = ErrorCode::UNSUPPORTED_OPTIONAL_PARAMETER;
        let rejects_capabilities = matches!(&reason, CloseReason::NotificationReceived(received) if received.error_code == rejection);
        self.peer_rejects_capabilities = rejects_capabilities && !self.peer_rejects_capabilities;
        match (peer_connection.state, connection) {
            (ConnectionState::Established(established), _) => {
                if now.since(established.since) >= STABLE_AFTER {
                    self.connect_retry.retry_now(now);
                } else {
                    self.connect_retry.schedule_retry(now);
                }
                self.stats.last_error = Some((now, reason.clone()));
                self.outputs.push(PeerOutput::Event(SessionEvent::Closed(reason)));
            }
            (_, ConnectionId::Outgoing(_)) => {
                self.connect_retry.schedule_retry(now);
                self.on_not_established(now, reason);
            }
            (_, ConnectionId::Incoming(_)) => self.on_not_established(now, reason),
        }
    }

    /// Records that no session was established, and reports a new reason.
    fn on_not_established(&mut self, now: Time, reason: CloseReason) {
        let is_collision = matches!(&reason, CloseReason::NotificationSent(notification) | CloseReason::NotificationReceived(notification) if notification.error_code == ErrorCode::COLLISION_RESOLUTION);
        if is_collision || self.is_established() {
            return;
        }
        // After a wrong OPEN a router closes connections for a while. That must not replace the cause.
        let has_recent_cause = self
            .stats
            .last_error
            .as_ref()
            .is_some_and(|(at, last)| last.is_open_error() && now.since(*at) < ERROR_WAIT_TIME);
        if has_recent_cause && matches!(reason, CloseReason::ClosedBeforeOpen(_)) {
            return;
        }
        if self.stats.record_failure_if_new(&reason) {
            self.outputs.push(PeerOutput::Event(SessionEvent::NotEstablished(reason.clone())));
        }
        self.stats.last_error = Some((now, reason));
    }
}

/// Returns whether the end of a connection in `state` shows that the peer does not work with [`DEFAULT_HOLD_TIME`].
fn needs_longer_hold_time(state: &ConnectionState, reason: &CloseReason) -> bool {
    match (reason, state) {
        // Some routers accept our hold time, but keep the keepalive interval of their configuration. Then not
        // even their first periodic KEEPALIVE arrives in time.
        (CloseReason::NotificationSent(sent), ConnectionState::Established(session)) => {
            sent.error_code == ErrorCode::HOLD_TIMER_EXPIRED && !session.has_got_keepalive
        }
        _ => reason.is_refused_hold_time(),
    }
}

#[cfg(test)]
mod tests;
