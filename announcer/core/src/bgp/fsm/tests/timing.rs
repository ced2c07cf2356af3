use crate::bgp::fsm::tests::bench::{SessionHarness, routers_open, routes, secs, settings};
use crate::bgp::fsm::{ConnectionId, DesiredRoutes, PeerInput, PeerOutput, SessionEvent};
use crate::bgp::message::{BgpMessage, KEEPALIVE};
use crate::bgp::notification::ErrorCode;
use crate::bgp::open::Open;
use crate::bgp::session_status::{CloseReason, SessionState};
use std::time::Duration;
use types::state_machine::StateMachine;

#[test]
fn keepalives_are_sent_at_least_three_times_in_the_hold_time() {
    let open = Open { hold_time: secs(9), ..routers_open() };
    let (mut bench, connection) = SessionHarness::established(settings(), &open, &[]);
    let mut gaps = Vec::new();
    let mut last = bench.now;
    for _ in 0..600 {
        bench.advance(Duration::from_millis(100));
        bench.send(connection, &KEEPALIVE);
        if bench.read_all(connection).contains(&BgpMessage::Keepalive) {
            gaps.push(bench.now.since(last));
            last = bench.now;
        }
    }
    assert!(gaps.len() >= 19, "{gaps:?}");
    assert!(
        gaps.iter().skip(1).all(|gap| (secs(2)..=Duration::from_millis(3100)).contains(gap)),
        "{gaps:?}"
    );
}

#[test]
fn silence_ends_the_session_after_the_shorter_hold_time() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.advance(Duration::from_millis(29_999));
    assert_eq!(bench.session.status().current_state, SessionState::Established);
    bench.advance(Duration::from_millis(1));
    assert_eq!(
        bench.closing_notification(connection).unwrap().error_code,
        ErrorCode::HOLD_TIMER_EXPIRED
    );
    assert!(matches!(
        bench.events().as_slice(),
        [SessionEvent::Closed(CloseReason::NotificationSent(_))]
    ));
}

#[test]
fn without_hold_time_the_session_never_expires() {
    let open = Open { hold_time: Duration::ZERO, ..routers_open() };
    let (mut bench, connection) = SessionHarness::established(settings(), &open, &[]);
    bench.read_all(connection);
    assert_eq!(bench.session.next_timeout(), None);
    bench.advance(secs(86_400));
    assert_eq!(bench.outputs, []);
}

#[test]
fn after_a_delay_of_this_process_pending_messages_are_read_first() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.now = bench.now + secs(40);
    bench.outputs = bench.session.handle_timeout(bench.now);
    bench.send(connection, &KEEPALIVE);
    bench.read_all(connection);
    bench.advance(secs(29));
    assert_eq!(bench.session.status().current_state, SessionState::Established);
    bench.now = bench.now + secs(40);
    bench.advance(secs(2));
    assert_eq!(
        bench.closing_notification(connection).unwrap().error_code,
        ErrorCode::HOLD_TIMER_EXPIRED
    );
}

#[test]
fn a_slow_router_gets_one_batch_and_then_the_latest_routes() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.set_routes(&["198.51.100.1/32"]);
    for last in 2..200 {
        bench.set_routes(&[&format!("198.51.100.{last}/32")]);
    }
    let first = crate::bgp::fsm::tests::bench::updates(bench.written_messages(connection));
    assert_eq!(first.len(), 1, "{first:?}");
    bench.handle_input(PeerInput::Written(connection));
    let second = crate::bgp::fsm::tests::bench::updates(bench.written_messages(connection));
    let announced: Vec<_> = second.iter().flat_map(|update| &update.advertised).collect();
    assert_eq!(announced, [&"198.51.100.199/32".parse().unwrap()]);
}

#[test]
fn the_session_closes_when_the_router_reads_nothing_for_eight_minutes() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.set_routes(&["198.51.100.1/32"]);
    for _ in 0..479 {
        bench.advance(secs(1));
        bench.send(connection, &KEEPALIVE);
    }
    assert_eq!(bench.session.status().current_state, SessionState::Established);
    bench.advance(secs(1));
    assert_eq!(
        bench.closing_notification(connection).unwrap().error_code,
        ErrorCode::SEND_HOLD_TIMER_EXPIRED
    );
}

#[test]
fn after_a_long_session_the_next_attempt_is_immediate() {
    let (mut bench, connection) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.advance(secs(20));
    bench.handle_input(PeerInput::ConnectionLost {
        connection,
        error: "connection reset by peer".to_owned(),
    });
    bench.advance(Duration::ZERO);
    assert!(matches!(bench.outputs.last(), Some(PeerOutput::Connect(_))), "{:?}", bench.outputs);
}

#[test]
fn a_session_that_the_router_began_and_lost_is_tried_again_within_a_second() {
    let mut bench = SessionHarness::new(settings());
    let theirs = ConnectionId::Incoming(1);
    bench.advance(Duration::ZERO);
    bench.accept(theirs);
    bench.establish(theirs, &routers_open());
    bench.handle_input(PeerInput::ConnectionLost {
        connection: theirs,
        error: "connection reset by peer".to_owned(),
    });
    bench.outputs.clear();
    bench.advance(secs(1));
    assert!(matches!(bench.outputs.as_slice(), [PeerOutput::Connect(_)]), "{:?}", bench.outputs);
}

#[test]
fn the_retry_delay_grows_when_sessions_close_immediately() {
    let mut bench = SessionHarness::new(settings());
    let mut begun = Vec::new();
    for _ in 0..6 {
        let connection = bench.connect();
        begun.push(bench.now);
        bench.establish(connection, &routers_open());
        bench.handle_input(PeerInput::ConnectionLost {
            connection,
            error: "connection reset by peer".to_owned(),
        });
        while !bench
            .outputs
            .iter()
            .any(|output| matches!(output, PeerOutput::Connect(it) if *it != connection))
        {
            bench.advance(Duration::from_millis(10));
        }
        bench
            .outputs
            .retain(|output| matches!(output, PeerOutput::Connect(it) if *it != connection));
    }
    let last = begun[5].since(begun[4]);
    assert!(last > secs(7), "{begun:?}");
}

#[test]
fn nothing_is_due_for_the_routes_of_a_session_at_rest() {
    let (mut bench, connection) =
        SessionHarness::established(settings(), &routers_open(), &["198.51.100.1/32"]);
    let same = DesiredRoutes { routes: routes(&["198.51.100.1/32"]), complete: true };
    bench.handle_input(PeerInput::DesiredRoutes(same));
    assert_eq!(bench.read_all(connection), []);
    bench.advance(secs(7));
    assert_eq!(bench.outputs, []);
}
