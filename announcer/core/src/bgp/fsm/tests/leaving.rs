use crate::bgp::fsm::tests::bench::{
    SessionHarness, open_with_graceful_restart, routers_open, secs, settings, updates,
};
use crate::bgp::fsm::{ConnectionId, PeerInput, PeerOutput, ShutdownReason, ShutdownRequest};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open::Open;
use crate::bgp::session_status::SessionState;
use std::time::Duration;
use types::bgp::community::Community;
use types::state_machine::StateMachine;

const ONE: &str = "198.51.100.1/32";

fn shutdown_input(farewell: ShutdownReason, drain: Duration) -> PeerInput {
    PeerInput::Shutdown(ShutdownRequest { reason: farewell, drain })
}

fn node_shutdown() -> ShutdownReason {
    ShutdownReason::Shutdown("node drained".to_owned())
}

#[test]
fn a_graceful_shutdown_marks_the_routes_then_withdraws_them_then_closes_the_session() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[ONE]);
    bench.handle_input(shutdown_input(node_shutdown(), secs(5)));
    assert_eq!(updates(bench.read_all(connection)).len(), 1);
    let told: Vec<_> = bench.session.advertised_routes().map(|(_, told)| told.clone()).collect();
    assert!(told[0].communities.contains(&Community::GRACEFUL_SHUTDOWN), "{told:?}");
    // Routes added now have the community, too.
    bench.set_routes(&[ONE, "198.51.100.2/32"]);
    bench.read_all(connection);
    let marked = |(_, told): &(_, &types::bgp::Attributes)| {
        told.communities.contains(&Community::GRACEFUL_SHUTDOWN)
    };
    assert_eq!(bench.session.advertised_routes().filter(marked).count(), 2);
    bench.advance(secs(5));
    let gone = updates(bench.read_all(connection));
    assert_eq!(gone.iter().map(|update| update.withdrawn.len()).sum::<usize>(), 2);
    assert!(!bench.stopped());
    bench.advance(secs(1));
    let last = bench.closing_notification(connection).unwrap();
    assert_eq!(last, Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained"));
    assert_eq!(bench.outputs.last(), Some(&PeerOutput::Stopped));
    assert_eq!(
        (bench.session.next_timeout(), bench.session.status().current_state),
        (None, SessionState::Idle)
    );
}

/// Returns the NOTIFICATION for a router that sent `open`, when the session is shut down immediately.
fn closing_notification(open: &Open, farewell: ShutdownReason) -> Option<Notification> {
    let (mut bench, connection) = SessionHarness::established(settings(), open, &[ONE]);
    bench.handle_input(shutdown_input(farewell, Duration::ZERO));
    assert!(bench.stopped());
    bench.closing_notification(connection)
}

#[test]
fn a_router_that_would_keep_our_routes_is_told_why_they_go() {
    let word = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained");
    assert_eq!(closing_notification(&open_with_graceful_restart(), node_shutdown()), Some(word));
    let word = Notification::from(ErrorCode::PEER_DECONFIGURED);
    assert_eq!(
        closing_notification(&open_with_graceful_restart(), ShutdownReason::Deconfigured),
        Some(word)
    );
}

#[test]
fn before_a_session_with_other_settings_a_router_keeps_our_routes_if_it_can() {
    let word = Notification::from(ErrorCode::OTHER_CONFIGURATION_CHANGE);
    assert_eq!(
        closing_notification(&open_with_graceful_restart(), ShutdownReason::Reconfigured),
        None
    );
    assert_eq!(closing_notification(&routers_open(), ShutdownReason::Reconfigured), Some(word));
}

#[test]
fn a_router_that_is_to_keep_routes_after_a_notification_forgets_them_when_we_go() {
    let closing_notification = |farewell| {
        let mut settings = settings();
        settings.peer.options.graceful_notification = true;
        let (mut bench, connection) =
            SessionHarness::established(settings, &open_with_graceful_restart(), &[ONE]);
        bench.handle_input(shutdown_input(farewell, Duration::ZERO));
        bench.closing_notification(connection)
    };
    let word = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "node drained");
    assert_eq!(closing_notification(node_shutdown()), Some(word.into_hard_reset()));
    let word = Notification::from(ErrorCode::OTHER_CONFIGURATION_CHANGE);
    assert_eq!(closing_notification(ShutdownReason::Reconfigured), Some(word));
}

#[test]
fn without_an_established_session_the_shutdown_is_immediate() {
    let mut bench = SessionHarness::new(settings());
    bench.set_routes(&[ONE]);
    bench.advance(Duration::ZERO);
    bench.handle_input(shutdown_input(node_shutdown(), secs(5)));
    let closed = PeerOutput::Close { connection: ConnectionId::Outgoing(1), last_message: None };
    assert_eq!(bench.outputs.get(1..), Some([closed, PeerOutput::Stopped].as_slice()));
    bench.accept(ConnectionId::Incoming(1));
    assert_eq!(
        bench.closing_notification(ConnectionId::Incoming(1)).unwrap().error_code,
        ErrorCode::CONNECTION_REJECTED
    );
}

#[test]
fn a_session_that_breaks_while_it_is_drained_is_over() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[ONE]);
    bench.handle_input(shutdown_input(node_shutdown(), secs(5)));
    bench.handle_input(PeerInput::ConnectionLost {
        connection,
        error: "connection reset by peer".to_owned(),
    });
    assert!(bench.stopped());
}

#[test]
fn a_second_stop_may_be_shorter() {
    let (mut bench, _) = SessionHarness::established(settings(), &routers_open(), &[ONE]);
    bench.handle_input(shutdown_input(node_shutdown(), secs(60)));
    bench.advance(secs(1));
    bench.handle_input(shutdown_input(node_shutdown(), Duration::ZERO));
    assert!(bench.stopped());
}
