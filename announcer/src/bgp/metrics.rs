//! Metrics of BGP sessions. The label `peer` has the format of kube-vip: `192.0.2.1:179`.

use crate::bgp::status::BfdStatus;
use announcer_core::bgp::notification::ErrorCode;
use announcer_core::bgp::session_status::{
    CloseReason, MessageCounts, SessionState, SessionStatus,
};
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use std::net::SocketAddr;
use std::time::{SystemTime, UNIX_EPOCH};

/// Session states with the label values of kube-vip.
const STATES: [(SessionState, &str); 6] = [
    (SessionState::Idle, "SESSION_STATE_IDLE"),
    (SessionState::Connect, "SESSION_STATE_CONNECT"),
    (SessionState::Active, "SESSION_STATE_ACTIVE"),
    (SessionState::OpenSent, "SESSION_STATE_OPENSENT"),
    (SessionState::OpenConfirm, "SESSION_STATE_OPENCONFIRM"),
    (SessionState::Established, "SESSION_STATE_ESTABLISHED"),
];

/// Label value for a peer that never had an error.
const NO_ERROR: &str = "none";

/// Metrics of all peers.
#[derive(Debug, Clone, Default)]
pub struct BgpMetrics {
    states: Family<StateLabels, Gauge>,
    errors: Family<ErrorLabels, Gauge>,
    since: Family<PeerLabel, Gauge>,
    established: Family<PeerLabel, Counter>,
    advertised_prefixes: Family<PeerLabel, Gauge>,
    unadvertised_prefixes: Family<PeerLabel, Gauge>,
    received_prefixes: Family<PeerLabel, Gauge>,
    sent: Family<MessageLabels, Counter>,
    received: Family<MessageLabels, Counter>,
    bfd_up: Family<PeerLabel, Gauge>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PeerLabel {
    peer: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabels {
    state: &'static str,
    peer: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ErrorLabels {
    error: &'static str,
    peer: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MessageLabels {
    message: &'static str,
    peer: String,
}

impl BgpMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let Self {
            states,
            errors,
            since,
            established,
            advertised_prefixes,
            unadvertised_prefixes,
            received_prefixes,
            sent,
            received,
            bfd_up,
        } = metrics.clone();
        registry.register(
            "manager_bgp_session_info",
            "1 for the current state of the session with a peer",
            states,
        );
        registry.register(
            "bgp_session_last_error_info",
            "1 for the kind of the last session error of a peer",
            errors,
        );
        registry.register_with_unit(
            "bgp_session_established_time",
            "Unix time when the session was established; 0 without a session",
            Unit::Seconds,
            since,
        );
        registry.register(
            "bgp_sessions_established",
            "Times that a session with a peer was established",
            established,
        );
        registry.register(
            "bgp_prefixes_advertised",
            "Prefixes advertised to a peer",
            advertised_prefixes,
        );
        registry.register(
            "bgp_prefixes_unadvertisable",
            "Prefixes that cannot be advertised to a peer",
            unadvertised_prefixes,
        );
        registry.register(
            "bgp_prefixes_received",
            "Prefixes received from a peer; they are not used",
            received_prefixes,
        );
        registry.register("bgp_messages_sent", "Messages sent to a peer", sent);
        registry.register("bgp_messages_received", "Messages received from a peer", received);
        registry.register(
            "bfd_session_up",
            "1 while BFD with a peer is up, else 0; only for peers with BFD",
            bfd_up,
        );
        metrics
    }
}

/// Metrics of one peer. Its series exist from the start and are removed on drop.
#[derive(Debug)]
pub struct PeerMetrics {
    metrics: BgpMetrics,
    peer: String,
    /// The values of the last update.
    sent: MessageCounts,
    received: MessageCounts,
    established: u64,
    state: Option<SessionState>,
    error: &'static str,
}

impl PeerMetrics {
    /// Creates the series of a peer without a session.
    #[must_use]
    pub fn new(metrics: &BgpMetrics, config: &PeerConfig) -> Self {
        let peer = match &config.name {
            PeerName::Address(address) => {
                SocketAddr::new(*address, config.options.port).to_string()
            }
            PeerName::Interface(interface) => format!("{interface}:{}", config.options.port),
        };
        let (sent, received) = (MessageCounts::default(), MessageCounts::default());
        let new = Self {
            metrics: metrics.clone(),
            peer,
            sent,
            received,
            established: 0,
            state: None,
            error: NO_ERROR,
        };
        new.update_error();
        let label = PeerLabel { peer: new.peer.clone() };
        for gauge in [
            &metrics.advertised_prefixes,
            &metrics.unadvertised_prefixes,
            &metrics.received_prefixes,
        ] {
            drop(gauge.get_or_create(&label));
        }
        drop(metrics.established.get_or_create(&label));
        new.update_messages(&metrics.sent, &sent, &sent);
        new.update_messages(&metrics.received, &received, &received);
        new.update_state(SessionState::Idle, &label);
        new.set_bfd(config.options.bfd.map(|_| BfdStatus::Down));
        new
    }

    /// Sets the state of BFD; `None` removes its series.
    pub fn set_bfd(&self, status: Option<BfdStatus>) {
        let label = PeerLabel { peer: self.peer.clone() };
        if let Some(status) = status {
            self.metrics.bfd_up.get_or_create(&label).set(i64::from(status == BfdStatus::Up));
        } else {
            self.metrics.bfd_up.remove(&label);
        }
    }

    /// Updates the series from a session report.
    pub(super) fn update(&mut self, report: &SessionStatus) {
        let label = PeerLabel { peer: self.peer.clone() };
        let metrics = &self.metrics;
        for (family, update_messages) in [
            (&metrics.advertised_prefixes, report.advertised_prefixes),
            (&metrics.unadvertised_prefixes, report.not_advertised_prefixes),
            (&metrics.received_prefixes, report.received_prefixes),
        ] {
            family.get_or_create(&label).set(i64::try_from(update_messages).unwrap_or(i64::MAX));
        }
        let delta = counter_delta(report.established_count, self.established);
        metrics.established.get_or_create(&label).inc_by(delta);
        self.established = report.established_count;
        self.update_messages(&metrics.sent, &report.sent, &self.sent);
        self.update_messages(&metrics.received, &report.received, &self.received);
        (self.sent, self.received) = (report.sent, report.received);
        let error = report
            .last_error
            .as_ref()
            .map_or(self.error, |(_, close_reason)| error_label(close_reason));
        if error != self.error {
            self.metrics.errors.remove(&self.error_labels());
            self.error = error;
            self.update_error();
        }
        if self.state.replace(report.current_state) != Some(report.current_state) {
            self.update_state(report.current_state, &label);
        }
    }

    fn error_labels(&self) -> ErrorLabels {
        ErrorLabels { error: self.error, peer: self.peer.clone() }
    }

    fn update_error(&self) {
        self.metrics.errors.get_or_create(&self.error_labels()).set(1);
    }

    fn update_state(&self, current: SessionState, label: &PeerLabel) {
        for (state, name) in STATES {
            let labels = StateLabels { state: name, peer: self.peer.clone() };
            self.metrics.states.get_or_create(&labels).set(i64::from(state == current));
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let since = if current == SessionState::Established { now } else { 0 };
        self.metrics.since.get_or_create(label).set(since);
    }

    fn update_messages(
        &self,
        family: &Family<MessageLabels, Counter>,
        now: &MessageCounts,
        before: &MessageCounts,
    ) {
        for ((message, now), (_, before)) in
            counts_by_type(now).into_iter().zip(counts_by_type(before))
        {
            let labels = MessageLabels { message, peer: self.peer.clone() };
            family.get_or_create(&labels).inc_by(counter_delta(now, before));
        }
    }
}

impl Drop for PeerMetrics {
    fn drop(&mut self) {
        let label = PeerLabel { peer: self.peer.clone() };
        let metrics = &self.metrics;
        for family in [
            &metrics.since,
            &metrics.bfd_up,
            &metrics.advertised_prefixes,
            &metrics.unadvertised_prefixes,
            &metrics.received_prefixes,
        ] {
            family.remove(&label);
        }
        metrics.established.remove(&label);
        metrics.errors.remove(&self.error_labels());
        for (_, state) in STATES {
            metrics.states.remove(&StateLabels { state, peer: self.peer.clone() });
        }
        for (message, _) in counts_by_type(&MessageCounts::default()) {
            let labels = MessageLabels { message, peer: self.peer.clone() };
            metrics.sent.remove(&labels);
            metrics.received.remove(&labels);
        }
    }
}

/// Returns the value of the label `error`.
fn error_label(close_reason: &CloseReason) -> &'static str {
    match close_reason {
        CloseReason::NotificationSent(notification)
        | CloseReason::NotificationReceived(notification) => notification.error_code.code_name(),
        CloseReason::ConnectionLost(_)
        | CloseReason::ClosedBeforeOpen(_)
        | CloseReason::OtherSpeaker => "no connection",
        CloseReason::OpenTimeout => ErrorCode::HOLD_TIMER_EXPIRED.code_name(),
        CloseReason::ConnectTimeout => "no answer",
        CloseReason::PeerReconnected => "connected anew",
        CloseReason::Restart => "restart",
    }
}

/// Returns the increase of a counter that starts at zero with each session.
const fn counter_delta(now: u64, before: u64) -> u64 {
    if now < before { now } else { now - before }
}

const fn counts_by_type(messages: &MessageCounts) -> [(&'static str, u64); 5] {
    [
        ("open", messages.opens),
        ("update", messages.updates),
        ("notification", messages.notifications),
        ("keepalive", messages.keepalives),
        ("route_refresh", messages.refreshes),
    ]
}
