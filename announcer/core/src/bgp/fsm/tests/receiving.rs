use crate::bgp::fsm::tests::harness::{
    SessionHarness, encode_advertisements, routers_open, settings,
};
use crate::bgp::fsm::{PeerInput, PeerOutput, SessionEvent, SessionSettings};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::session_status::{CloseReason, SessionState};
use std::time::Duration;

const PREFIXES: [&str; 3] = ["203.0.113.0/26", "203.0.113.64/26", "203.0.113.128/26"];

#[test]
fn repeated_prefix_counts_once() {
    let few = SessionSettings { prefix_limit: 2, ..settings() };
    let (mut harness, connection) = SessionHarness::established(few, &routers_open(), &[]);
    for _ in 0..5 {
        harness.send(connection, &encode_advertisements(&PREFIXES[..2]));
    }
    let report = harness.session.status();
    assert_eq!((report.current_state, report.received_prefixes), (SessionState::Established, 2));
}

#[test]
fn exceeded_prefix_limit_keeps_session() {
    let few = SessionSettings { prefix_limit: 2, ..settings() };
    let (mut harness, connection) = SessionHarness::established(few, &routers_open(), &[]);
    for _ in 0..2 {
        harness.send(connection, &encode_advertisements(&PREFIXES));
    }
    let report = harness.session.status();
    assert_eq!((report.current_state, report.received_prefixes), (SessionState::Established, 2));
    assert_eq!(harness.events(), [&SessionEvent::PrefixLimitExceeded(2)], "once is enough");
}

#[test]
fn malformed_attributes_keep_session_and_are_reported_once() {
    let (mut harness, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    let mut update = encode_advertisements(&PREFIXES);
    // ORIGIN is the first attribute: flags, code, length, and a value of at most 2.
    let value = 19 + 4 + 3;
    assert_eq!(update[value], 0);
    update[value] = 9;
    harness.send(connection, &update);
    harness.send(connection, &update);
    assert!(
        matches!(harness.events().as_slice(), [SessionEvent::MalformedAttributes(_)]),
        "{:?}",
        harness.events()
    );
    let report = harness.session.status();
    assert_eq!(
        (report.current_state, report.received_prefixes, report.received.updates),
        (SessionState::Established, 0, 2)
    );
}

#[test]
fn non_bgp_bytes_close_connection() {
    let (mut harness, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    harness.send(connection, b"GET / HTTP/1.1\r\n\r\n\r\n\r\n");
    assert_eq!(
        harness.closing_notification(connection).unwrap().error_code,
        ErrorCode::CONNECTION_NOT_SYNCHRONIZED
    );
}

#[test]
fn received_notification_is_reported() {
    let (mut harness, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    let word = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "new line card");
    harness.send(connection, &word.encode());
    assert_eq!(harness.events(), [&SessionEvent::Closed(CloseReason::NotificationReceived(word))]);
    assert_eq!(harness.closing_notification(connection), None);
}

#[test]
fn bfd_down_closes_session_and_bfd_up_reconnects() {
    let (mut harness, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    harness.handle_input(PeerInput::BfdDown);
    assert_eq!(harness.closing_notification(connection), Some(ErrorCode::BFD_DOWN.into()));
    harness.outputs.clear();
    harness.advance(Duration::from_millis(500));
    assert_eq!(harness.outputs, []);
    harness.handle_input(PeerInput::BfdUp);
    harness.advance(Duration::ZERO);
    assert!(
        matches!(harness.outputs.as_slice(), [PeerOutput::Connect(_)]),
        "{:?}",
        harness.outputs
    );
}
