use crate::bgp::fsm::tests::bench::{
    SessionHarness, encode_advertisements, routers_open, settings,
};
use crate::bgp::fsm::{PeerInput, PeerOutput, SessionEvent, SessionSettings};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::session_status::{CloseReason, SessionState};
use std::time::Duration;

const PREFIXES: [&str; 3] = ["203.0.113.0/26", "203.0.113.64/26", "203.0.113.128/26"];

#[test]
fn a_prefix_that_is_told_twice_counts_once() {
    let few = SessionSettings { prefix_limit: 2, ..settings() };
    let (mut bench, connection) = SessionHarness::established(few, &routers_open(), &[]);
    for _ in 0..5 {
        bench.send(connection, &encode_advertisements(&PREFIXES[..2]));
    }
    let report = bench.session.status();
    assert_eq!((report.current_state, report.received_prefixes), (SessionState::Established, 2));
}

#[test]
fn exceeding_the_prefix_limit_does_not_close_the_session() {
    let few = SessionSettings { prefix_limit: 2, ..settings() };
    let (mut bench, connection) = SessionHarness::established(few, &routers_open(), &[]);
    for _ in 0..2 {
        bench.send(connection, &encode_advertisements(&PREFIXES));
    }
    let report = bench.session.status();
    assert_eq!((report.current_state, report.received_prefixes), (SessionState::Established, 2));
    assert_eq!(bench.events(), [&SessionEvent::PrefixLimitExceeded(2)], "once is enough");
}

#[test]
fn malformed_attributes_do_not_close_the_session_and_are_reported_once() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    let mut update = encode_advertisements(&PREFIXES);
    // ORIGIN is the first attribute: flags, code, length, and a value of at most 2.
    let value = 19 + 4 + 3;
    assert_eq!(update[value], 0);
    update[value] = 9;
    bench.send(connection, &update);
    bench.send(connection, &update);
    assert!(
        matches!(bench.events().as_slice(), [SessionEvent::MalformedAttributes(_)]),
        "{:?}",
        bench.events()
    );
    let report = bench.session.status();
    assert_eq!(
        (report.current_state, report.received_prefixes, report.received.updates),
        (SessionState::Established, 0, 2)
    );
}

#[test]
fn octets_that_are_no_bgp_end_the_connection() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.send(connection, b"GET / HTTP/1.1\r\n\r\n\r\n\r\n");
    assert_eq!(
        bench.closing_notification(connection).unwrap().error_code,
        ErrorCode::CONNECTION_NOT_SYNCHRONIZED
    );
}

#[test]
fn the_notification_of_the_router_is_reported() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    let word = Notification::with_text(ErrorCode::ADMINISTRATIVE_SHUTDOWN, "new line card");
    bench.send(connection, &word.encode());
    assert_eq!(bench.events(), [&SessionEvent::Closed(CloseReason::NotificationReceived(word))]);
    assert_eq!(bench.closing_notification(connection), None);
}

#[test]
fn a_router_that_bfd_does_not_reach_is_gone_and_is_tried_again_when_it_does() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.handle_input(PeerInput::BfdDown);
    assert_eq!(bench.closing_notification(connection), Some(ErrorCode::BFD_DOWN.into()));
    bench.outputs.clear();
    bench.advance(Duration::from_millis(500));
    assert_eq!(bench.outputs, []);
    bench.handle_input(PeerInput::BfdUp);
    bench.advance(Duration::ZERO);
    assert!(matches!(bench.outputs.as_slice(), [PeerOutput::Connect(_)]), "{:?}", bench.outputs);
}
