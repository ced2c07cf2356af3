//! Status of a session, as in the BGP summary of a router.

use crate::bgp::connection::{ConnectionState, EstablishedSession, PeerConnection};
use crate::bgp::fsm::PeerFsm;
use crate::bgp::message::BgpMessage;
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::route_delivery::Delivery;
use crate::bgp::update::encode::NotAdvertisedReason;
use crate::model::bgp_peer::RouterId;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Family;
use types::bgp::{AsNumber, Attributes};
use types::state_machine::Time;

/// Status of a session at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionStatus {
    /// Current state.
    pub current_state: SessionState,
    /// Time of the last state change.
    pub since: Time,
    /// Session parameters; only while the session is established.
    pub params: Option<SessionParams>,
    /// Number of established sessions so far, including the current one.
    pub established_count: u64,
    /// Last reason for which the session was closed or could not be established.
    pub last_error: Option<(Time, CloseReason)>,
    /// Number of prefixes advertised to the peer.
    pub advertised_prefixes: usize,
    /// Number of prefixes that cannot be advertised to the peer.
    pub not_advertised_prefixes: usize,
    /// Number of prefixes received from the peer, up to the limit. They are not used.
    pub received_prefixes: usize,
    /// Messages sent, over all connections.
    pub sent: MessageCounts,
    /// Messages received, over all connections.
    pub received: MessageCounts,
}

/// States of RFC 4271 section 8.2.2. With several connections, the most advanced one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SessionState {
    /// The session was stopped.
    Idle,
    /// Waiting for the next attempt, or for the peer to connect.
    Active,
    /// Connecting to the peer.
    Connect,
    /// Waiting for the peer's OPEN.
    OpenSent,
    /// Waiting for the peer's KEEPALIVE.
    OpenConfirm,
    /// Exchanging routes.
    Established,
}

/// Parameters of an established session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionParams {
    /// AS number of the peer.
    pub peer_as: AsNumber,
    /// BGP identifier of the peer.
    pub router_id: RouterId,
    /// Address families of advertised routes.
    pub families: BTreeSet<Family>,
    /// Hold time; zero: no hold timer.
    pub hold_time: Duration,
    /// Whether the peer keeps our routes while this process restarts.
    pub graceful_restart: bool,
}

/// Reason why a session was closed or could not be established.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloseReason {
    /// This node closed the session with this error. A NOTIFICATION was sent, unless it would have caused the peer to
    /// drop our routes.
    NotificationSent(Notification),
    /// The peer sent this NOTIFICATION.
    NotificationReceived(Notification),
    /// The connection was lost or could not be opened; text from the driver.
    ConnectionLost(String),
    /// The same, after the peer had accepted the connection and before its OPEN.
    ClosedBeforeOpen(String),
    /// The peer has accepted the connection, and has not confirmed our OPEN within the hold time.
    OpenTimeout,
    /// Another program on this host peers with the same router.
    OtherSpeaker,
    /// The connection attempt timed out.
    ConnectTimeout,
    /// The peer has connected again, so it has lost the old connection (RFC 4724 section 4.2).
    PeerReconnected,
    /// This process ends, and has sent no NOTIFICATION so that the peer keeps some routes.
    Restart,
}

impl CloseReason {
    /// Returns the more exact reason that follows from the `state` of the connection.
    pub(super) fn in_state(self, state: SessionState) -> Self {
        let has_timed_out = self.error_code() == Some(ErrorCode::HOLD_TIMER_EXPIRED);
        match self {
            Self::ConnectionLost(error) if state == SessionState::OpenSent => {
                Self::ClosedBeforeOpen(error)
            }
            _ if has_timed_out && state != SessionState::Established => Self::OpenTimeout,
            other => other,
        }
    }

    /// Returns the code of the NOTIFICATION, whichever end has sent it.
    #[must_use]
    pub const fn error_code(&self) -> Option<ErrorCode> {
        match self {
            Self::NotificationSent(notification) | Self::NotificationReceived(notification) => {
                Some(notification.error_code)
            }
            _ => None,
        }
    }

    /// Returns whether the peer wants a longer hold time.
    #[must_use]
    pub fn is_refused_hold_time(&self) -> bool {
        matches!(self, Self::NotificationReceived(received) if received.error_code == ErrorCode::UNACCEPTABLE_HOLD_TIME)
    }

    /// Returns whether one end has rejected the OPEN of the other.
    pub(super) fn is_open_error(&self) -> bool {
        self.error_code().is_some_and(|error| error.code == ErrorCode::BAD_PEER_AS.code)
    }
}

/// Number of messages by type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MessageCounts {
    /// OPEN.
    pub opens: u64,
    /// UPDATE.
    pub updates: u64,
    /// NOTIFICATION.
    pub notifications: u64,
    /// KEEPALIVE.
    pub keepalives: u64,
    /// ROUTE-REFRESH.
    pub refreshes: u64,
}

impl MessageCounts {
    const NONE: Self = Self { opens: 0, updates: 0, notifications: 0, keepalives: 0, refreshes: 0 };
}

impl PeerFsm {
    /// Returns the current status.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        let established_session = self.established_session();
        let stats = &self.stats;
        SessionStatus {
            current_state: stats.state,
            since: stats.since,
            params: established_session.map(|session| session.negotiated_session.params()),
            established_count: stats.established_count,
            last_error: stats.last_error.clone(),
            advertised_prefixes: established_session
                .map_or(0, |session| session.adj_rib_out.count()),
            not_advertised_prefixes: established_session
                .map_or(0, |session| session.adj_rib_out.not_advertised().len()),
            received_prefixes: established_session
                .map_or(0, |session| session.received_prefixes.len()),
            sent: stats.sent,
            received: stats.received,
        }
    }

    /// Returns which routes the peer gets; `None` without an established session.
    #[must_use]
    pub fn delivery(&self) -> Option<Delivery> {
        let session = self.established_session()?;
        let params = session.negotiated_session.params();
        let mut unsent = session.adj_rib_out.not_advertised().clone();
        // Leave out the routes of a family that the session lacks. `families` already tells that, and does
        // not change with each Service.
        unsent.retain(|_, reason| *reason != NotAdvertisedReason::Family);
        Some(Delivery {
            peer: self.settings.peer.name.clone(),
            families: params.families,
            has_ipv6_next_hop: self.settings.peer.families.contains(&Family::V6),
            unsent,
            graceful_restart: params.graceful_restart,
        })
    }

    /// Returns all routes that the peer has, with their attributes.
    pub fn advertised_routes(&self) -> impl Iterator<Item = (IpNet, &Attributes)> {
        self.established_session().into_iter().flat_map(|session| session.adj_rib_out.routes())
    }

    fn established_session(&self) -> Option<&EstablishedSession> {
        self.connections.values().find_map(|peer_connection| match &peer_connection.state {
            ConnectionState::Established(established_session) => Some(&**established_session),
            ConnectionState::OpenSent | ConnectionState::OpenConfirm(_) => None,
        })
    }

    /// Returns the current state.
    pub(super) fn current_state(&self) -> SessionState {
        let without_connection = match (self.stopped, self.connect_retry.is_under_way()) {
            (true, _) => SessionState::Idle,
            (false, true) => SessionState::Connect,
            (false, false) => SessionState::Active,
        };
        self.connections.values().map(PeerConnection::rfc_state).max().unwrap_or(without_connection)
    }
}

/// Maximum number of different failures that are remembered as reported.
const MAX_REPORTED_FAILURES: usize = 8;

/// Statistics over all connections.
#[derive(Debug)]
pub(super) struct SessionStats {
    /// Number of established sessions so far.
    pub(super) established_count: u64,
    /// Whether End-of-RIB was sent to the peer in any session.
    pub(super) end_of_rib_sent: bool,
    pub(super) last_error: Option<(Time, CloseReason)>,
    pub(super) sent: MessageCounts,
    pub(super) received: MessageCounts,
    state: SessionState,
    /// Time of the last state change.
    since: Time,
    /// Reported reasons for failed attempts.
    reported_failures: Vec<CloseReason>,
}

impl SessionStats {
    pub(super) const fn new() -> Self {
        Self {
            established_count: 0,
            end_of_rib_sent: false,
            last_error: None,
            sent: MessageCounts::NONE,
            received: MessageCounts::NONE,
            state: SessionState::Active,
            since: Time::START,
            reported_failures: Vec::new(),
        }
    }

    /// Counts an established session.
    pub(super) fn record_established(&mut self) {
        self.established_count += 1;
        self.reported_failures.clear();
    }

    /// Remembers a failure and returns whether it is a new one, to be reported.
    pub(super) fn record_failure_if_new(&mut self, failure: &CloseReason) -> bool {
        let first_time = !self.reported_failures.contains(failure);
        if first_time {
            if self.reported_failures.len() == MAX_REPORTED_FAILURES {
                self.reported_failures.clear();
            }
            self.reported_failures.push(failure.clone());
        }
        first_time
    }

    pub(super) fn set_state(&mut self, now: Time, state: SessionState) {
        if std::mem::replace(&mut self.state, state) != state {
            self.since = now;
        }
    }
}

impl MessageCounts {
    pub(super) const fn count(&mut self, message: &BgpMessage) {
        let count = match message {
            BgpMessage::Open(_) => &mut self.opens,
            BgpMessage::Update(_) => &mut self.updates,
            BgpMessage::Notification(_) => &mut self.notifications,
            BgpMessage::Keepalive => &mut self.keepalives,
            BgpMessage::RouteRefresh(_) => &mut self.refreshes,
        };
        *count += 1;
    }
}
