use crate::bgp::fsm::tests::harness::{
    SessionHarness, open_with_graceful_restart, routers_open, secs, settings, updates,
};
use crate::bgp::fsm::{ConnectionId, PeerInput, PeerOutput, ShutdownReason, ShutdownRequest};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open::Open;
use crate::bgp::session_status::SessionState;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::bgp::community::Community;
use types::state_machine::StateMachine;

const ONE: &str = "198.51.100.1/32";
const TWO: &str = "198.51.100.2/32";

fn shutdown_input(reason: ShutdownReason, drain: Duration) -> PeerInput {
    PeerInput::Shutdown(ShutdownRequest { reason, drain })
}

fn node_shutdown() -> ShutdownReason {
    ShutdownReason::Shutdown("node drained".to_owned())
}

#[test]
fn graceful_shutdown_marks_withdraws_then_closes() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE]);
    harness.handle_input(shutdown_input(node_shutdown(), secs(5)));
    assert_eq!(updates(harness.read_all(connection)).len(), 1);
    let sent: Vec<_> = harness.session.advertised_routes().map(|(_, sent)| sent.clone()).collect();
    assert!(sent[0].communities.contains(&Community::GRACEFUL_SHUTDOWN), "{sent:?}");
    // Routes added now have the community, too.
    harness.set_routes(&[ONE, "198.51.100.2/32"]);
    harness.read_all(connection);
    let marked = |(_, sent): &(_, &types::bgp::Attributes)| {
        sent.communities.contains(&Community::GRACEFUL_SHUTDOWN)
    };
    assert_eq!(harness.session.advertised_routes().filter(marked).count(), 2);
    harness.advance(secs(5));
    let gone = updates(harness.read_all(connection));
    assert_eq!(gone.iter().map(|update| update.withdrawn.len()).sum::<usize>(), 2);
    assert!(!harness.stopped());
    harness.advance(secs(1));
    let last = harness.closing_notification(connection).unwrap();
    assert_eq!(last, Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained"));
    assert_eq!(harness.outputs.last(), Some(&PeerOutput::Stopped));
    assert_eq!(
        (harness.session.next_timeout(), harness.session.status().current_state),
        (None, SessionState::Idle)
    );
}

/// Returns the NOTIFICATION for a router that sent `open`, when the session is shut down immediately.
fn closing_notification(open: &Open, reason: ShutdownReason) -> Option<Notification> {
    let (mut harness, connection) = SessionHarness::established(settings(), open, &[ONE]);
    harness.handle_input(shutdown_input(reason, Duration::ZERO));
    assert!(harness.stopped());
    harness.closing_notification(connection)
}

#[test]
fn shutdown_notifies_router_that_would_keep_routes() {
    let expected = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained");
    assert_eq!(
        closing_notification(&open_with_graceful_restart(), node_shutdown()),
        Some(expected)
    );
    let expected = Notification::from(ErrorCode::PEER_DECONFIGURED);
    assert_eq!(
        closing_notification(&open_with_graceful_restart(), ShutdownReason::Deconfigured),
        Some(expected)
    );
}

#[test]
fn reconfiguration_lets_capable_router_keep_routes() {
    let expected = Notification::from(ErrorCode::OTHER_CONFIGURATION_CHANGE);
    assert_eq!(
        closing_notification(&open_with_graceful_restart(), ShutdownReason::Reconfigured),
        None
    );
    assert_eq!(closing_notification(&routers_open(), ShutdownReason::Reconfigured), Some(expected));
}

#[test]
fn shutdown_drops_routes_despite_graceful_notification() {
    let closing_notification = |reason| {
        let mut settings = settings();
        settings.peer.options.graceful_notification = true;
        let (mut harness, connection) =
            SessionHarness::established(settings, &open_with_graceful_restart(), &[ONE]);
        harness.handle_input(shutdown_input(reason, Duration::ZERO));
        harness.closing_notification(connection)
    };
    let expected = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained");
    assert_eq!(closing_notification(node_shutdown()), Some(expected.into_hard_reset()));
    let expected = Notification::from(ErrorCode::OTHER_CONFIGURATION_CHANGE);
    assert_eq!(closing_notification(ShutdownReason::Reconfigured), Some(expected));
}

#[test]
fn shutdown_without_session_is_immediate() {
    let mut harness = SessionHarness::new(settings());
    harness.set_routes(&[ONE]);
    harness.advance(Duration::ZERO);
    harness.handle_input(shutdown_input(node_shutdown(), secs(5)));
    let closed = PeerOutput::Close { connection: ConnectionId::Outgoing(1), last_message: None };
    assert_eq!(harness.outputs.get(1..), Some([closed, PeerOutput::Stopped].as_slice()));
    harness.accept(ConnectionId::Incoming(1));
    assert_eq!(
        harness.closing_notification(ConnectionId::Incoming(1)).unwrap().error_code,
        ErrorCode::CONNECTION_REJECTED
    );
}

#[test]
fn connection_loss_during_drain_stops_session() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE]);
    harness.handle_input(shutdown_input(node_shutdown(), secs(5)));
    harness.handle_input(PeerInput::ConnectionLost {
        connection,
        error: "connection reset by peer".to_owned(),
    });
    assert!(harness.stopped());
}

#[test]
fn second_shutdown_request_may_shorten_first() {
    let (mut harness, _) = SessionHarness::established(settings(), &routers_open(), &[ONE]);
    harness.handle_input(shutdown_input(node_shutdown(), secs(60)));
    harness.advance(secs(1));
    harness.handle_input(shutdown_input(node_shutdown(), Duration::ZERO));
    assert!(harness.stopped());
}

fn restart_keeping(prefix: &str) -> ShutdownReason {
    let kept = Arc::new(BTreeSet::from([prefix.parse().unwrap()]));
    ShutdownReason::Restart { text: "update".to_owned(), kept }
}

/// Returns the advertised prefixes, each with whether it has the GRACEFUL_SHUTDOWN community.
fn advertised(harness: &SessionHarness) -> Vec<(String, bool)> {
    let mut routes = Vec::new();
    for (prefix, sent) in harness.session.advertised_routes() {
        routes.push((prefix.to_string(), sent.communities.contains(&Community::GRACEFUL_SHUTDOWN)));
    }
    routes
}

#[test]
fn restart_drains_other_routes_and_closes_without_notification() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &open_with_graceful_restart(), &[ONE, TWO]);
    harness.handle_input(shutdown_input(restart_keeping(ONE), secs(5)));
    harness.read_all(connection);
    assert_eq!(advertised(&harness), [(ONE.to_owned(), false), (TWO.to_owned(), true)]);
    harness.advance(secs(5));
    harness.read_all(connection);
    assert_eq!(advertised(&harness), [(ONE.to_owned(), false)]);
    harness.advance(secs(1));
    assert_eq!(harness.closing_notification(connection), None);
    assert!(harness.stopped());
}

#[test]
fn restart_that_keeps_all_routes_is_immediate() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &open_with_graceful_restart(), &[ONE]);
    harness.handle_input(shutdown_input(restart_keeping(ONE), secs(5)));
    assert!(harness.stopped());
    assert_eq!(harness.closing_notification(connection), None);
}

#[test]
fn restart_notifies_router_that_keeps_no_route() {
    let expected = Some(Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "update"));
    assert_eq!(closing_notification(&routers_open(), restart_keeping(ONE)), expected);
    assert_eq!(closing_notification(&open_with_graceful_restart(), restart_keeping(TWO)), expected);
}
