//! Reports BGP session changes in the log and as Events on the Node.

use crate::bgp::session_results::Failures;
use announcer_core::bgp::fsm::SessionEvent;
use announcer_core::bgp::notification::ErrorCode;
use announcer_core::bgp::session_status::{CloseReason, SessionParams};
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use shared::events::{EventRecorder, EventRequest, Severity, Subject};
use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use types::kubernetes::NodeName;
use types::reason::Reason;

/// An event of the session with one peer.
#[derive(Debug, Clone)]
pub struct PeerEvent {
    /// Configuration of the session.
    pub config: Arc<PeerConfig>,
    /// The event.
    pub event: SessionEvent,
}

/// Reports all events from `events_rx` until its senders are gone.
pub(super) async fn run_event_reporter(
    node: NodeName,
    recorder: EventRecorder,
    mut events_rx: mpsc::Receiver<PeerEvent>,
    failures_tx: watch::Sender<Failures>,
    refusing_tx: watch::Sender<BTreeSet<PeerName>>,
) {
    while let Some(PeerEvent { config, event }) = events_rx.recv().await {
        log_event(&config, &event);
        let (severity, reason) = event_severity_and_reason(&event);
        let message = event_message(&config, &event);
        failures_tx.send_if_modified(|failures| update_failures(failures, &config, &event));
        let mut topic = config.name.to_string();
        if let SessionEvent::NotEstablished(reason) | SessionEvent::Closed(reason) = &event
            && reason.is_refused_hold_time()
        {
            refusing_tx.send_if_modified(|peers| peers.insert(config.name.clone()));
            // The next attempt may succeed within a second, and its Event must not replace this one.
            topic += " hold time";
        }
        let subject = Subject::Node { name: node.clone(), topic };
        recorder.record(EventRequest { subject, severity, reason: reason.to_owned(), message });
    }
}

/// Keeps the most telling failure of each peer. Returns whether it has changed.
fn update_failures(failures: &mut Failures, config: &PeerConfig, event: &SessionEvent) -> bool {
    let reason = match event {
        SessionEvent::Closed(reason) | SessionEvent::NotEstablished(reason)
            if !is_expected_close(reason) =>
        {
            reason
        }
        SessionEvent::Established(_) | SessionEvent::Closed(_) => {
            return failures.remove(&config.name).is_some();
        }
        _ => return false,
    };
    // After a notification a router refuses connections for a while. That must not replace the cause, or have
    // the conditions of all Services written again and again.
    let names_cause = reason.error_code().is_some()
        || matches!(reason, CloseReason::OtherSpeaker | CloseReason::OpenTimeout);
    if !names_cause && failures.contains_key(&config.name) {
        return false;
    }
    let message = event_message(config, event);
    failures.insert(config.name.clone(), message.clone()) != Some(message)
}

/// Reports what is wrong on this node with the peer of the key `peer-NAME`.
pub(super) fn report_problem(node: &NodeName, recorder: &EventRecorder, name: &str, problem: &str) {
    tracing::warn!(peer = name, problem, "problem with a BGP peer of the ConfigMap");
    recorder.record(EventRequest {
        subject: Subject::Node { name: node.clone(), topic: format!("peer-{name}") },
        severity: Severity::Warning,
        reason: Reason::BGPPeerUnusable,
        message: format!("BGP peer {name}: {problem}"),
    });
}

/// Writes an event to the log.
fn log_event(config: &PeerConfig, event: &SessionEvent) {
    let peer = &config.name;
    match event {
        SessionEvent::Established(agreed) => {
            let SessionParams { peer_as, router_id, hold_time, .. } = agreed;
            tracing::info!(%peer, %peer_as, %router_id, ?hold_time, "BGP session established");
        }
        SessionEvent::Closed(close_reason) => {
            let reason = CloseReasonText(config, close_reason);
            if is_expected_close(close_reason) {
                tracing::info!(%peer, %reason, "BGP session closed");
            } else {
                tracing::warn!(%peer, %reason, "BGP session lost, reconnecting");
            }
        }
        SessionEvent::NotEstablished(close_reason) => {
            let reason = CloseReasonText(config, close_reason);
            tracing::warn!(%peer, %reason, "cannot establish BGP session, retrying");
        }
        SessionEvent::GracefulRestartDisabled => {
            tracing::info!(%peer, "graceful restart is off because BFD is configured");
        }
        SessionEvent::RoutesNotAdvertised { count, example, reason: why } => {
            tracing::warn!(%peer, count, %example, reason = %why, "cannot advertise all prefixes to BGP peer");
        }
        SessionEvent::PrefixLimitExceeded(limit) => {
            tracing::warn!(%peer, limit, "BGP peer sends too many prefixes, ignoring them; filter them on the peer");
        }
        SessionEvent::MalformedAttributes(error) => {
            tracing::warn!(%peer, %error, "ignoring malformed routes from BGP peer");
        }
    }
}

/// Returns severity and reason of the Kubernetes Event.
const fn event_severity_and_reason(event: &SessionEvent) -> (Severity, Reason) {
    match event {
        SessionEvent::Established(_) => (Severity::Normal, Reason::BGPSessionEstablished),
        SessionEvent::Closed(close_reason) if is_expected_close(close_reason) => {
            (Severity::Normal, Reason::BGPSessionEnded)
        }
        SessionEvent::GracefulRestartDisabled => (Severity::Normal, Reason::BGPSessionWithoutGrace),
        SessionEvent::Closed(_) => (Severity::Warning, Reason::BGPSessionEnded),
        SessionEvent::NotEstablished(_) => (Severity::Warning, Reason::BGPSessionFailed),
        SessionEvent::PrefixLimitExceeded(_) => (Severity::Warning, Reason::BGPRoutesUncounted),
        SessionEvent::RoutesNotAdvertised { .. } => (Severity::Warning, Reason::BGPRoutesUntold),
        SessionEvent::MalformedAttributes(_) => (Severity::Warning, Reason::BGPRoutesMalformed),
    }
}

/// Returns whether this node has closed the session on purpose.
const fn is_expected_close(close_reason: &CloseReason) -> bool {
    if matches!(close_reason, CloseReason::Restart) {
        return true;
    }
    let CloseReason::NotificationSent(sent) = close_reason else { return false };
    matches!(
        sent.error_code,
        ErrorCode::ADMINISTRATIVE_SHUTDOWN
            | ErrorCode::PEER_DECONFIGURED
            | ErrorCode::OTHER_CONFIGURATION_CHANGE
    )
}

/// Returns the message of the Kubernetes Event.
fn event_message(config: &PeerConfig, event: &SessionEvent) -> String {
    let peer = format!("BGP peer {}", config.name);
    match event {
        SessionEvent::Established(agreed) => {
            let SessionParams { peer_as, router_id, hold_time, .. } = agreed;
            format!(
                "{peer}: session established (AS {peer_as}, router ID {router_id}, hold time {hold_time:?})"
            )
        }
        SessionEvent::Closed(close_reason) => {
            format!("{peer}: session closed: {}", CloseReasonText(config, close_reason))
        }
        SessionEvent::NotEstablished(close_reason) => {
            format!("{peer}: cannot establish session: {}", CloseReasonText(config, close_reason))
        }
        SessionEvent::GracefulRestartDisabled => format!(
            "{peer}: graceful restart is off because BFD is configured; \"kube-vip bgp\" shows the state of BFD"
        ),
        SessionEvent::RoutesNotAdvertised { count, example, reason: why } => {
            format!("{peer}: {count} prefixes cannot be advertised, for example {example}: {why}")
        }
        SessionEvent::PrefixLimitExceeded(limit) => format!(
            "{peer}: sends more than {limit} prefixes; kube-vip ignores them all, so filter them on the peer"
        ),
        SessionEvent::MalformedAttributes(error) => {
            format!("{peer}: sends malformed routes, which are ignored: {error}")
        }
    }
}

/// Displays why a session ended or was not established, with a hint what to do.
pub(super) struct CloseReasonText<'a>(pub(super) &'a PeerConfig, pub(super) &'a CloseReason);

impl fmt::Display for CloseReasonText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(config, close_reason) = self;
        match close_reason {
            CloseReason::NotificationSent(sent) => write!(f, "sent notification: {sent}")?,
            CloseReason::NotificationReceived(received) => {
                write!(f, "received notification: {received}")?
            }
            CloseReason::ConnectionLost(error) | CloseReason::ClosedBeforeOpen(error) => {
                f.write_str(error)?
            }
            CloseReason::OpenTimeout => {
                f.write_str("hold timer expired before the peer confirmed our OPEN")?
            }
            CloseReason::OtherSpeaker => {
                f.write_str("another program on this node peers with this router")?
            }
            CloseReason::ConnectTimeout => f.write_str("connection timed out")?,
            CloseReason::Restart => {
                f.write_str("kube-vip is stopping; the peer keeps routes for the next process")?
            }
            CloseReason::PeerReconnected => f.write_str("the peer opened a new connection")?,
        }
        if let CloseReason::NotificationSent(sent) = close_reason
            && sent.error_code == ErrorCode::BAD_PEER_AS
            && let Ok(received) = sent.data.as_slice().try_into()
        {
            write!(f, "; received AS {}", u32::from_be_bytes(received))?;
        }
        match close_reason_hint(config, close_reason) {
            "" => Ok(()),
            hint => write!(f, "; {hint}"),
        }
    }
}

/// Returns a hint on the most common cause; empty where the error is clear by itself.
fn close_reason_hint(config: &PeerConfig, close_reason: &CloseReason) -> &'static str {
    // Without the option, eBGP is sent with a TTL of 1. The first router drops it, and its
    // ICMP error reads as if there were no route.
    let needs_multihop = config.seems_multihop() && !config.is_internal();
    let host_unreachable = io::Error::from_raw_os_error(libc::EHOSTUNREACH).to_string();
    match close_reason {
        CloseReason::ConnectionLost(error) if needs_multihop && *error == host_unreachable => {
            "the peer is in no subnet of this node; if it is behind a router, set multihop: true"
        }
        CloseReason::ConnectTimeout if needs_multihop => {
            "the peer is in no subnet of this node; if it is behind a router, set multihop: true, else check its firewall and any password"
        }
        CloseReason::NotificationReceived(received)
            if received.error_code == ErrorCode::BAD_PEER_AS =>
        {
            "the peer expects another AS number of this node: compare its remote-as with local-as or bgp_as"
        }
        CloseReason::NotificationSent(sent) if sent.error_code == ErrorCode::BAD_PEER_AS => {
            "the AS number of the peer is not the configured one: correct \"as\", or bgp_peers"
        }
        CloseReason::NotificationReceived(received)
            if received.error_code == ErrorCode::CONNECTION_REJECTED =>
        {
            "this node is not configured as a neighbor of the peer, or the session is disabled there"
        }
        CloseReason::ConnectTimeout if config.options.password.is_some() => {
            "check that the peer listens and has the same password: a password mismatch gets no answer"
        }
        CloseReason::ConnectTimeout => {
            "check the route to the peer and its firewall; if it has a password for this node, set password-file or bgp_peerpass"
        }
        CloseReason::ClosedBeforeOpen(_) => {
            "check that the address of this node is configured as a neighbor of the peer"
        }
        CloseReason::OpenTimeout => {
            "if the peer has TTL security for this node, set ttl-security here, too"
        }
        // FRR may read our first messages before it sets the minimum TTL, so the session comes up before it times out.
        CloseReason::NotificationSent(sent) if sent.error_code == ErrorCode::HOLD_TIMER_EXPIRED => {
            "check the link to the peer; if every session ends like this, it may have TTL security: set ttl-security here, too"
        }
        CloseReason::OtherSpeaker => {
            "a router has one session with a node, so use the routing table mode (vip_routingtable) with that program; \
             if it is kube-vip for the control plane, give it --services and keep this pod off the node"
        }
        _ if close_reason.is_refused_hold_time() => {
            "the peer has a minimum hold time: set hold-time or bgp_hold_time to it, or each start of kube-vip may cost this node's routes"
        }
        _ => "",
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use announcer_core::bgp::notification::Notification;
    use announcer_core::model::bgp_peer::{NextHops, PeerName, RouterId, UpdateSource};
    use std::net::Ipv4Addr;
    use std::time::Duration;
    use types::bgp::AsNumber;
    use types::bgp::peer_options::{MULTIHOP_DISTANCE, PeerOptions};

    pub(crate) fn peer() -> PeerConfig {
        PeerConfig {
            name: PeerName::Address(Ipv4Addr::new(192, 0, 2, 1).into()),
            options: PeerOptions { peer_as: Some(AsNumber(65_000)), ..PeerOptions::default() },
            local_as: AsNumber(65_001),
            router_id: RouterId(Ipv4Addr::new(192, 0, 2, 11)),
            update_source: UpdateSource::default(),
            families: [].into(),
            next_hops: NextHops::default(),
            hold_time: Some(Duration::from_secs(30)),
            keepalive: Duration::from_secs(10),
            is_off_link: false,
        }
    }

    fn sent(config: &PeerConfig, close_reason: CloseReason) -> String {
        event_message(config, &SessionEvent::NotEstablished(close_reason))
    }

    #[test]
    fn multihop_is_suggested_only_for_an_unreachable_external_peer_outside_all_subnets() {
        let error =
            |code| CloseReason::ConnectionLost(io::Error::from_raw_os_error(code).to_string());
        let distant = PeerConfig { is_off_link: true, ..peer() };
        let internal = PeerConfig { local_as: AsNumber(65_000), ..distant.clone() };
        let mut multihop = distant.clone();
        multihop.options.distance = MULTIHOP_DISTANCE;
        for reason in [error(libc::EHOSTUNREACH), CloseReason::ConnectTimeout] {
            assert!(sent(&distant, reason.clone()).contains("multihop: true"));
            for config in [&peer(), &internal, &multihop] {
                assert!(!sent(config, reason.clone()).contains("multihop"), "{config:?}");
            }
        }
        assert!(!sent(&distant, error(libc::ECONNREFUSED)).contains("multihop"));
    }

    #[test]
    fn settings_that_hints_name_are_accepted_in_the_config_map_and_in_flags() {
        let distant = PeerConfig { is_off_link: true, ..peer() };
        let received = |code| CloseReason::NotificationReceived(Notification::from(code));
        for (config, reason) in [
            (&distant, CloseReason::ConnectTimeout),
            (&peer(), CloseReason::ConnectTimeout),
            (&peer(), CloseReason::OpenTimeout),
            (&peer(), CloseReason::NotificationSent(ErrorCode::HOLD_TIMER_EXPIRED.into())),
            (&peer(), received(ErrorCode::BAD_PEER_AS)),
            (&peer(), received(ErrorCode::UNACCEPTABLE_HOLD_TIME)),
        ] {
            let hint = close_reason_hint(config, &reason);
            let mut names = Vec::from_iter(hint.split([' ', ',', ':']));
            // remote-as is a setting of the router.
            names.retain(|word| {
                *word == "multihop"
                    || (word.contains(['-', '_']) && !["remote-as", "kube-vip"].contains(word))
            });
            let accepted = Vec::from_iter(names.into_iter().map(accepting_parsers));
            assert!(!accepted.contains(&(false, false)), "{hint}");
            assert!(accepted.iter().any(|(in_config_map, _)| *in_config_map), "{hint}");
            assert!(accepted.iter().any(|(_, in_flags)| *in_flags), "{hint}");
        }
    }

    /// Returns whether the ConfigMap takes the setting `name`, and whether flags do.
    fn accepting_parsers(name: &str) -> (bool, bool) {
        let value = if name == "multihop" { "true" } else { "30" };
        let yaml = format!("{{address: 192.0.2.1, as: 1, {name}: {value}}}");
        let in_list = announcer_core::bgp::options::peer_list::parse_peers(
            &format!("192.0.2.1:1::::{name}={value}"),
            &[].into(),
        );
        let is_variable =
            crate::config::options::SETTINGS.iter().any(|setting| setting.variable == name);
        (types::pools::NamedPeer::parse("tor", &yaml).is_ok(), in_list.is_ok() || is_variable)
    }

    #[test]
    fn messages_have_the_reason_and_a_hint() {
        let mut config = peer();
        let received =
            CloseReason::NotificationReceived(Notification::from(ErrorCode::BAD_PEER_AS));
        let message = sent(&config, received);
        assert_eq!(
            message,
            "BGP peer 192.0.2.1: cannot establish session: received notification: OPEN message error, bad peer AS (2/2); \
             the peer expects another AS number of this node: compare its remote-as with local-as or bgp_as"
        );
        assert!(sent(&config, CloseReason::ConnectTimeout).contains("firewall"));
        config.options.password = Some("secret".to_owned().into());
        let message = sent(&config, CloseReason::ConnectTimeout);
        assert!(message.contains("password") && !message.contains("secret"), "{message}");
    }
}
