//! State and timers of one connection, from our OPEN on.

use crate::bgp::adj_rib_out::{AdjRibOut, MessageBatch};
use crate::bgp::fsm::{
    ConnectionId, PeerFsm, PeerOutput, PreviousSpeaker, SessionEvent, SessionSettings,
};
use crate::bgp::message::{BgpMessage, KEEPALIVE, MessageReader, Negotiated, RefreshSubtype};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open::{Capability, ForwardingState, GracefulRestart, Open, encode_multiprotocol};
use crate::bgp::session_status::{CloseReason, SessionParams, SessionState};
use crate::bgp::update::decode::ReceivedUpdate;
use crate::bgp::update::encode::LocalAddresses;
use crate::model::bgp_peer::RouterId;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Family;
use types::bgp::peer_options::BgpRole;
use types::state_machine::Time;

/// Timeout for the peer's OPEN. A router that has just started may be busy with other peers.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Extension of an expired hold timer if this process was delayed itself.
const HOLD_TIMER_EXTENSION: Duration = Duration::from_secs(1);
/// Minimum of the send hold time (RFC 9687 section 6).
const MIN_SEND_HOLD_TIME: Duration = Duration::from_secs(8 * 60);

/// Connection with the peer.
#[derive(Debug)]
pub(super) struct PeerConnection {
    opened_at: Time,
    local: LocalAddresses,
    /// OPEN that we sent.
    local_open: Open,
    pub(super) state: ConnectionState,
    reader: MessageReader,
    /// Messages to be written before any routes.
    pending: Vec<u8>,
    /// Time of the last write that the kernel has not completed yet.
    pub(super) write_started: Option<Time>,
    /// Time of the next KEEPALIVE.
    next_keepalive: Option<Time>,
    /// Time at which the hold timer expires.
    hold_deadline: Option<Time>,
    /// Whether the hold timer was already extended.
    hold_timer_extended: bool,
}

/// State of a connection.
#[derive(Debug)]
pub(super) enum ConnectionState {
    /// OpenSent: waits for the peer's OPEN.
    OpenSent,
    /// OpenConfirm: waits for the peer's KEEPALIVE.
    OpenConfirm(NegotiatedSession),
    /// Routes are exchanged.
    Established(Box<EstablishedSession>),
}

impl PeerConnection {
    /// Creates a connection, which begins with our OPEN.
    fn new(now: Time, local: LocalAddresses, local_open: Open) -> Self {
        Self {
            opened_at: now,
            local,
            pending: local_open.encode(),
            local_open,
            state: ConnectionState::OpenSent,
            reader: MessageReader::default(),
            write_started: None,
            next_keepalive: None,
            hold_deadline: Some(now + OPEN_TIMEOUT),
            hold_timer_extended: false,
        }
    }

    pub(super) const fn rfc_state(&self) -> SessionState {
        match self.state {
            ConnectionState::OpenSent => SessionState::OpenSent,
            ConnectionState::OpenConfirm(_) => SessionState::OpenConfirm,
            ConnectionState::Established(_) => SessionState::Established,
        }
    }

    pub(super) const fn is_established(&self) -> bool {
        matches!(self.state, ConnectionState::Established(_))
    }

    /// Notes that the desired routes may have changed.
    pub(super) fn mark_changed(&mut self) {
        if let ConnectionState::Established(established) = &mut self.state {
            established.adj_rib_out.mark_changed();
        }
    }

    /// Returns the negotiated parameters, once the peer's OPEN has arrived.
    pub(super) fn negotiated_session(&self) -> Option<&NegotiatedSession> {
        match &self.state {
            ConnectionState::OpenSent => None,
            ConnectionState::OpenConfirm(negotiated_session) => Some(negotiated_session),
            ConnectionState::Established(established) => Some(&established.negotiated_session),
        }
    }

    /// Returns the negotiated hold time; `None` if it is disabled.
    fn hold_time(&self) -> Option<Duration> {
        self.negotiated_session()
            .map(|session| session.negotiated.hold_time)
            .filter(|time| !time.is_zero())
    }

    /// Restarts the hold timer after a message from the peer.
    fn restart_hold_timer(&mut self, now: Time) {
        self.hold_timer_extended = false;
        self.hold_deadline = match &self.state {
            ConnectionState::OpenSent => self.hold_deadline,
            ConnectionState::OpenConfirm(_) => Some(now + self.hold_time().unwrap_or(OPEN_TIMEOUT)),
            ConnectionState::Established(_) => self.hold_time().map(|time| now + time),
        };
    }

    /// Accepts the peer's OPEN and replies with a KEEPALIVE.
    fn enter_open_confirm(&mut self, now: Time, negotiated_session: NegotiatedSession) {
        self.state = ConnectionState::OpenConfirm(negotiated_session);
        self.pending.extend(KEEPALIVE);
        self.restart_hold_timer(now);
    }

    /// Enters the state Established and returns the session parameters.
    fn establish(&mut self, now: Time) -> Option<SessionParams> {
        let negotiated_session = self.negotiated_session()?.clone();
        let params = negotiated_session.params();
        self.state = ConnectionState::Established(Box::new(EstablishedSession::new(
            now,
            negotiated_session,
            self.local,
        )));
        self.restart_hold_timer(now);
        Some(params)
    }

    /// Returns the keepalive interval: `configured`, but at most a third of the hold time (RFC 4271 section 4.4); `None` if
    /// keepalives are disabled.
    fn keepalive_interval(&self, configured: Duration) -> Option<Duration> {
        let max_interval = self.hold_time()? / 3;
        Some(if configured.is_zero() { max_interval } else { configured.min(max_interval) })
    }

    /// Returns the time at which the send hold timer expires (RFC 9687 section 4.3).
    fn send_hold_deadline(&self) -> Option<Time> {
        let time = (self.hold_time()? * 2).max(MIN_SEND_HOLD_TIME);
        self.write_started.map(|since| since + time)
    }

    /// Returns the error if a timer has expired.
    pub(super) fn check_hold_timers(&mut self, now: Time) -> Option<ErrorCode> {
        if self.send_hold_deadline().is_some_and(|at| now >= at) {
            return Some(ErrorCode::SEND_HOLD_TIMER_EXPIRED);
        }
        let hold_deadline = self.hold_deadline.filter(|at| now >= *at)?;
        // This process was delayed, so messages from the peer may still be unread.
        if now.since(hold_deadline) > HOLD_TIMER_EXTENSION
            && !std::mem::replace(&mut self.hold_timer_extended, true)
        {
            self.hold_deadline = Some(now + HOLD_TIMER_EXTENSION);
            return None;
        }
        Some(ErrorCode::HOLD_TIMER_EXPIRED)
    }

    /// Returns the time of the next timer.
    pub(super) fn next_timer(&self) -> Option<Time> {
        let next_refresh = match &self.state {
            ConnectionState::Established(established) => established.adj_rib_out.next_refresh(),
            ConnectionState::OpenSent | ConnectionState::OpenConfirm(_) => None,
        };
        let send_timers = [self.next_keepalive, next_refresh]
            .into_iter()
            .filter(|_| self.write_started.is_none());
        send_timers.chain([self.hold_deadline, self.send_hold_deadline()]).flatten().min()
    }
}

impl PeerFsm {
    /// Handles an open connection, which begins with our OPEN.
    pub(super) fn on_connected(
        &mut self,
        now: Time,
        connection: ConnectionId,
        local: LocalAddresses,
    ) {
        match connection {
            ConnectionId::Outgoing(_) if !self.connect_retry.finish(connection) => return,
            ConnectionId::Outgoing(_) => {}
            ConnectionId::Incoming(_) if self.shutdown.is_some() => {
                return self
                    .request_close(connection, Some(&ErrorCode::CONNECTION_REJECTED.into()));
            }
            ConnectionId::Incoming(_) => {
                self.connect_retry.defer(now);
                self.close_previous_incoming(now);
            }
        }
        self.stats.sent.opens += 1;
        let peer_connection = PeerConnection::new(now, local, self.build_open());
        self.connections.insert(connection, peer_connection);
    }

    /// Closes the previous connection that the peer opened: by connecting again, it has abandoned it.
    fn close_previous_incoming(&mut self, now: Time) {
        let previous_incoming = |(connection, existing): (&ConnectionId, &PeerConnection)| {
            let established = matches!(existing.state, ConnectionState::Established(_));
            let theirs = matches!(connection, ConnectionId::Incoming(_));
            (theirs && !established).then_some(*connection)
        };
        if let Some(previous) = self.connections.iter().find_map(previous_incoming) {
            self.close_replaced(now, previous, ErrorCode::COLLISION_RESOLUTION);
        }
    }

    pub(super) fn on_bytes(&mut self, now: Time, connection: ConnectionId, mut octets: &[u8]) {
        while let Some(peer_connection) = self.connections.get_mut(&connection) {
            match peer_connection.reader.next_message(&mut octets) {
                Ok(Some(message)) => self.on_message(now, connection, message),
                Ok(None) => return,
                Err(error) => {
                    return self.close_with_notification(now, connection, error.notification);
                }
            }
        }
    }

    /// Handles a received message (RFC 4271 section 8.2.2).
    fn on_message(&mut self, now: Time, connection: ConnectionId, message: BgpMessage) {
        self.stats.received.count(&message);
        let Some(peer_connection) = self.connections.get_mut(&connection) else { return };
        peer_connection.restart_hold_timer(now);
        match (&mut peer_connection.state, message) {
            (_, BgpMessage::Notification(notification)) => {
                self.request_close(connection, None);
                self.on_closed(now, connection, CloseReason::NotificationReceived(notification));
            }
            (ConnectionState::OpenSent, BgpMessage::Open(open)) => {
                self.on_open(now, connection, &open)
            }
            (ConnectionState::OpenConfirm(_), BgpMessage::Keepalive) => {
                self.on_established(now, connection)
            }
            (ConnectionState::Established(established), BgpMessage::Keepalive) => {
                // Some routers send a second KEEPALIVE as soon as the session is established. That one does
                // not count.
                established.has_got_keepalive |=
                    now.since(established.since) >= Duration::from_secs(1);
            }
            (ConnectionState::Established(_), BgpMessage::Update(update)) => {
                self.count_prefixes(connection, update)
            }
            (ConnectionState::Established(established), BgpMessage::RouteRefresh(refresh)) => {
                if refresh.subtype == RefreshSubtype::Request {
                    established.adj_rib_out.request_refresh(refresh.family);
                }
            }
            (stage, message) => {
                let error_code = match stage {
                    ConnectionState::OpenSent => ErrorCode::UNEXPECTED_IN_OPEN_SENT,
                    ConnectionState::OpenConfirm(_) => ErrorCode::UNEXPECTED_IN_OPEN_CONFIRM,
                    ConnectionState::Established(_) => ErrorCode::UNEXPECTED_IN_ESTABLISHED,
                };
                self.close_with_notification(
                    now,
                    connection,
                    Notification { error_code, data: vec![message.type_code()] },
                );
            }
        }
    }

    /// Handles the peer's OPEN.
    fn on_open(&mut self, now: Time, connection: ConnectionId, open: &Open) {
        let Some(peer_connection) = self.connections.get(&connection) else { return };
        let negotiated_session = match self.negotiate(&peer_connection.local_open, open) {
            Ok(negotiated_session) => negotiated_session,
            Err(notification) => {
                return self.close_with_notification(now, connection, notification);
            }
        };
        if !self.resolve_collision(now, connection, &negotiated_session) {
            return self.close_with_notification(
                now,
                connection,
                ErrorCode::COLLISION_RESOLUTION.into(),
            );
        }
        if let Some(peer_connection) = self.connections.get_mut(&connection) {
            peer_connection.enter_open_confirm(now, negotiated_session);
            self.stats.sent.keepalives += 1;
        }
    }

    /// Handles the peer's confirmation: the session is established, and other connections are closed.
    fn on_established(&mut self, now: Time, connection: ConnectionId) {
        let Some(peer_connection) = self.connections.get_mut(&connection) else { return };
        let Some(params) = peer_connection.establish(now) else { return };
        let bfd_disables_restart =
            self.settings.graceful_restart.is_some() && self.settings.peer.options.bfd.is_some();
        self.stats.record_established();
        self.outputs.push(PeerOutput::Event(SessionEvent::Established(params)));
        self.outputs.extend(
            bfd_disables_restart
                .then_some(PeerOutput::Event(SessionEvent::GracefulRestartDisabled)),
        );
        self.abort_connect();
        let others = self.connections.keys().filter(|other| **other != connection);
        let others: Vec<_> = others.copied().collect();
        for other in others {
            self.close_replaced(now, other, ErrorCode::COLLISION_RESOLUTION);
        }
    }
}

/// Capabilities that this speaker supports.
const SUPPORTED_CAPABILITIES: [Capability; 4] = [
    Capability::RouteRefresh,
    Capability::EnhancedRouteRefresh,
    Capability::FourOctetAs,
    Capability::ExtendedNextHop,
];

/// Session parameters negotiated with the peer.
#[derive(Debug, Clone)]
pub(crate) struct NegotiatedSession {
    negotiated: Negotiated,
    router_id: RouterId,
    /// The peer keeps our routes if the connection is lost without a NOTIFICATION (RFC 4724).
    pub(super) preserves_routes: bool,
    /// It also keeps them after a NOTIFICATION, unless it is a hard reset (RFC 8538).
    pub(super) preserves_after_notification: bool,
    /// When the peer itself restarts, it connects again without having closed the old connection (RFC 4724 section
    /// 4.2).
    supports_restart: bool,
}

impl NegotiatedSession {
    pub(super) fn params(&self) -> SessionParams {
        SessionParams {
            peer_as: self.negotiated.peer_as,
            router_id: self.router_id,
            families: self.negotiated.families.clone(),
            hold_time: self.negotiated.hold_time,
            graceful_restart: self.preserves_routes,
        }
    }

    /// Turns `notification` into a hard reset if the peer would keep our routes otherwise.
    pub(super) fn hard_reset_if_needed(&self, notification: Notification) -> Notification {
        if self.preserves_after_notification {
            notification.into_hard_reset()
        } else {
            notification
        }
    }
}

impl PeerFsm {
    /// Creates our OPEN.
    fn build_open(&self) -> Open {
        let peer = &self.settings.peer;
        let minimal = Open {
            asn: peer.local_as,
            hold_time: peer.hold_time.unwrap_or(self.default_hold_time),
            router_id: peer.router_id,
            families: BTreeSet::from([Family::V4]),
            capabilities: BTreeSet::new(),
            roles: BTreeSet::new(),
            graceful_restart: None,
        };
        if self.peer_rejects_capabilities {
            return minimal;
        }
        Open {
            families: peer.families.clone(),
            capabilities: SUPPORTED_CAPABILITIES.into(),
            roles: peer.options.role.into_iter().collect(),
            graceful_restart: self.graceful_restart(),
            ..minimal
        }
    }

    /// Returns our graceful restart capability. There is none with BFD: the peer would keep routes of a node that BFD
    /// has just reported as unreachable (RFC 5882 section 4.3).
    fn graceful_restart(&self) -> Option<GracefulRestart> {
        let SessionSettings { peer, previous_speaker, .. } = &self.settings;
        let is_preserved =
            *previous_speaker != PreviousSpeaker::Absent || self.stats.established_count > 0;
        let forwarding =
            if is_preserved { ForwardingState::Preserved } else { ForwardingState::NotPreserved };
        let time = self.settings.graceful_restart.filter(|_| peer.options.bfd.is_none())?;
        Some(GracefulRestart {
            restarted: *previous_speaker == PreviousSpeaker::Crashed && !self.stats.end_of_rib_sent,
            // A process that crashes sends no NOTIFICATION. If the node fails, the hold timer of the peer expires,
            // which causes a NOTIFICATION: unless configured otherwise, the routes are dropped then, and not after the
            // restart time (RFC 8538 section 4).
            notification_support: peer.options.graceful_notification,
            restart_time: time,
            families: peer.families.iter().map(|family| (*family, forwarding)).collect(),
        })
    }

    /// Negotiates the session parameters from our OPEN and the peer's, or returns the NOTIFICATION that rejects the
    /// peer's (RFC 4271 section 6.2).
    fn negotiate(
        &self,
        local_open: &Open,
        peer_open: &Open,
    ) -> Result<NegotiatedSession, Notification> {
        let peer = &self.settings.peer;
        if peer.options.peer_as.is_some_and(|expected| expected != peer_open.asn) {
            // As other speakers do, so that both ends can say which AS was received.
            let data = peer_open.asn.0.to_be_bytes().to_vec();
            return Err(Notification { error_code: ErrorCode::BAD_PEER_AS, data });
        }
        let expected = peer.options.role.map(BgpRole::counterpart);
        if expected.is_some_and(|expected| peer_open.roles.iter().any(|role| *role != expected)) {
            return Err(ErrorCode::ROLE_MISMATCH.into());
        }
        let negotiated = Negotiated::from_opens(local_open, peer_open);
        // Speakers in different ASes may have the same identifier (RFC 6286 section 2.1).
        if negotiated.is_internal() && peer_open.router_id == local_open.router_id {
            return Err(ErrorCode::BAD_BGP_IDENTIFIER.into());
        }
        if negotiated.families.is_disjoint(&peer.families) {
            let data = encode_multiprotocol(&peer.families);
            return Err(Notification { error_code: ErrorCode::UNSUPPORTED_CAPABILITY, data });
        }
        let restart =
            peer_open.graceful_restart.as_ref().filter(|_| local_open.graceful_restart.is_some());
        Ok(NegotiatedSession {
            router_id: peer_open.router_id,
            preserves_routes: restart.is_some(),
            preserves_after_notification: peer.options.graceful_notification
                && restart.is_some_and(|restart| restart.notification_support),
            supports_restart: peer_open
                .graceful_restart
                .as_ref()
                .is_some_and(|restart| !restart.families.is_empty()),
            negotiated,
        })
    }
}

impl PeerFsm {
    /// Writes pending messages to each connection whose last write is complete.
    pub(super) fn write_pending(&mut self, now: Time) {
        let Self { connections, desired_routes, connect_retry, settings, stats, outputs, .. } =
            self;
        let writable =
            connections.iter_mut().filter(|(_, connection)| connection.write_started.is_none());
        for (connection, peer_connection) in writable {
            let mut octets = std::mem::take(&mut peer_connection.pending);
            let mut batch = MessageBatch::default();
            if let ConnectionState::Established(established) = &mut peer_connection.state {
                batch = established.adj_rib_out.next_batch(now, desired_routes);
                stats.end_of_rib_sent |= established.adj_rib_out.is_end_of_rib_sent();
                outputs.extend(established.take_not_advertised_event().map(PeerOutput::Event));
            }
            // All messages except ROUTE-REFRESH restart the peer's hold timer (RFC 4271 section 4.4).
            let restarts_hold_timer = !octets.is_empty() || batch.updates > 0;
            octets.extend(batch.octets);
            stats.sent.updates += batch.updates;
            stats.sent.refreshes += batch.refreshes;
            let keepalive_due =
                peer_connection.next_keepalive.is_some_and(|at| now >= at) && !restarts_hold_timer;
            if keepalive_due {
                octets.extend(KEEPALIVE);
                stats.sent.keepalives += 1;
            }
            if keepalive_due || restarts_hold_timer {
                let interval = peer_connection.keepalive_interval(settings.peer.keepalive);
                peer_connection.next_keepalive =
                    interval.map(|period| now + connect_retry.with_jitter(period));
            }
            if !octets.is_empty() {
                peer_connection.write_started = Some(now);
                outputs.push(PeerOutput::Write { connection: *connection, octets });
            }
        }
    }
}

/// State of an established session.
#[derive(Debug)]
pub(super) struct EstablishedSession {
    pub(super) since: Time,
    /// Whether the peer's keepalive timer has been seen to run.
    pub(super) has_got_keepalive: bool,
    pub(super) negotiated_session: NegotiatedSession,
    pub(super) adj_rib_out: AdjRibOut,
    /// Prefixes that the peer advertises, up to the limit. They are only counted.
    pub(super) received_prefixes: BTreeSet<IpNet>,
    /// Whether exceeding the prefix limit was reported.
    prefix_limit_reported: bool,
    /// Whether malformed path attributes were reported.
    malformed_reported: bool,
    /// Number of prefixes last reported as not advertised.
    reported_not_advertised: usize,
}

impl EstablishedSession {
    fn new(now: Time, negotiated_session: NegotiatedSession, local: LocalAddresses) -> Self {
        Self {
            since: now,
            has_got_keepalive: false,
            adj_rib_out: AdjRibOut::new(negotiated_session.negotiated.clone(), local),
            negotiated_session,
            received_prefixes: BTreeSet::new(),
            prefix_limit_reported: false,
            malformed_reported: false,
            reported_not_advertised: 0,
        }
    }

    /// Counts advertised prefixes, up to `limit`. Returns true the first time there are more.
    fn count_prefixes(&mut self, update: &ReceivedUpdate, limit: usize) -> bool {
        for prefix in &update.withdrawn {
            self.received_prefixes.remove(prefix);
        }
        let mut exceeded = false;
        for prefix in &update.advertised {
            if self.received_prefixes.len() < limit {
                self.received_prefixes.insert(*prefix);
            } else {
                exceeded |= !self.received_prefixes.contains(prefix);
            }
        }
        exceeded && !std::mem::replace(&mut self.prefix_limit_reported, true)
    }

    /// Returns an event if the number of routes that cannot be advertised has changed.
    fn take_not_advertised_event(&mut self) -> Option<SessionEvent> {
        let not_advertised = self.adj_rib_out.not_advertised();
        let count = not_advertised.len();
        if std::mem::replace(&mut self.reported_not_advertised, count) == count {
            return None;
        }
        let (example, reason) = not_advertised.first_key_value()?;
        Some(SessionEvent::RoutesNotAdvertised { count, example: *example, reason: *reason })
    }
}

impl PeerFsm {
    /// Counts the prefixes of an UPDATE. Its routes are not used, so neither too many nor malformed ones close the
    /// session.
    fn count_prefixes(&mut self, connection: ConnectionId, update: ReceivedUpdate) {
        let Some(peer_connection) = self.connections.get_mut(&connection) else { return };
        let ConnectionState::Established(established) = &mut peer_connection.state else { return };
        let limit = self.settings.prefix_limit;
        let exceeded = established
            .count_prefixes(&update, limit)
            .then_some(SessionEvent::PrefixLimitExceeded(limit));
        let malformed =
            update.error.filter(|_| !std::mem::replace(&mut established.malformed_reported, true));
        let events = exceeded.into_iter().chain(malformed.map(SessionEvent::MalformedAttributes));
        self.outputs.extend(events.map(PeerOutput::Event));
    }
}

/// A connection that the peer opens within this time after the session was established is a collision; a later one
/// means that the peer has lost the session.
const COLLISION_WINDOW: Duration = Duration::from_secs(1);

impl PeerFsm {
    /// Decides whether `connection`, on which the peer's OPEN has just arrived, is kept. If so, the colliding one is
    /// closed (RFC 4271 section 6.8).
    fn resolve_collision(
        &mut self,
        now: Time,
        connection: ConnectionId,
        negotiated_session: &NegotiatedSession,
    ) -> bool {
        let opened_at = self.connections.get(&connection).map(|connection| connection.opened_at);
        let mut others = self.connections.iter().filter(|(other, _)| **other != connection);
        let Some((rival_id, rival_state)) = others.find_map(|(other, rival)| {
            (!matches!(rival.state, ConnectionState::OpenSent)).then_some((*other, &rival.state))
        }) else {
            return true;
        };
        if let ConnectionState::Established(established) = rival_state {
            // The peer opens a new connection only after it has lost the old one (RFC 4724 section 4.2).
            let has_lost_session = opened_at
                .is_some_and(|opened_at| opened_at.since(established.since) > COLLISION_WINDOW);
            let is_reconnect = has_lost_session && established.negotiated_session.supports_restart;
            if is_reconnect {
                self.request_close(rival_id, None);
                self.on_closed(now, rival_id, CloseReason::PeerReconnected);
            }
            return is_reconnect;
        }
        let is_kept = self.keeps_outgoing(negotiated_session)
            == matches!(connection, ConnectionId::Outgoing(_));
        if is_kept {
            self.close_replaced(now, rival_id, ErrorCode::COLLISION_RESOLUTION);
        }
        is_kept
    }

    /// Returns whether the connection that we opened is kept: the side with the higher identifier decides, or with the
    /// higher AS number if the identifiers are equal (RFC 6286 section 2.3).
    fn keeps_outgoing(&self, negotiated_session: &NegotiatedSession) -> bool {
        let peer = &self.settings.peer;
        (peer.router_id, peer.local_as)
            > (negotiated_session.router_id, negotiated_session.negotiated.peer_as)
    }
}
