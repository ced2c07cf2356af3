use crate::bgp::fsm::tests::bench::{
    SessionHarness, open_with_graceful_restart, routers_open, secs, settings,
};
use crate::bgp::fsm::{ConnectionId, PeerInput, PreviousSpeaker, SessionEvent, SessionSettings};
use crate::bgp::message::{BgpMessage, KEEPALIVE};
use crate::bgp::open::{ForwardingState, GracefulRestart, Open};
use crate::bgp::session_status::{CloseReason, SessionState};
use crate::model::bgp_peer::Bfd;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::time::Duration;
use types::address::Family;

/// Returns the graceful restart capability that the session sends on a new connection, then loses the connection.
fn sent_graceful_restart(bench: &mut SessionHarness) -> GracefulRestart {
    let connection = bench.connect();
    let messages = bench.written_messages(connection);
    let [BgpMessage::Open(open)] = messages.as_slice() else { panic!("{messages:?}") };
    let restart = open.graceful_restart.clone().expect("no graceful restart");
    bench.handle_input(PeerInput::Written(connection));
    bench.establish(connection, &open_with_graceful_restart());
    bench.advance(secs(11));
    bench.handle_input(PeerInput::ConnectionLost {
        connection,
        error: "connection reset by peer".to_owned(),
    });
    restart
}

fn families(forwarding: ForwardingState) -> BTreeMap<Family, ForwardingState> {
    BTreeMap::from([(Family::V4, forwarding), (Family::V6, forwarding)])
}

#[test]
fn after_a_crash_the_router_is_asked_to_keep_the_routes() {
    let mut bench = SessionHarness::new(SessionSettings {
        previous_speaker: PreviousSpeaker::Crashed,
        ..settings()
    });
    let restart = sent_graceful_restart(&mut bench);
    assert!(restart.restarted);
    // After the hold time the node counts as failed, and its routes are to be dropped.
    assert!(!restart.notification_support);
    assert_eq!(
        (restart.restart_time, restart.families),
        (secs(120), families(ForwardingState::Preserved))
    );
    // The routes were not complete yet.
    assert!(sent_graceful_restart(&mut bench).restarted);
    bench.set_routes(&["198.51.100.1/32"]);
    sent_graceful_restart(&mut bench);
    assert!(!sent_graceful_restart(&mut bench).restarted);
}

#[test]
fn after_a_boot_the_forwarding_state_is_not_preserved() {
    let mut bench = SessionHarness::new(settings());
    assert_eq!(sent_graceful_restart(&mut bench).families, families(ForwardingState::NotPreserved));
    let again = sent_graceful_restart(&mut bench);
    assert_eq!((again.restarted, again.families), (false, families(ForwardingState::Preserved)));
}

/// OPEN of a router that restarts gracefully itself.
fn restarting() -> Open {
    let restart =
        GracefulRestart { families: families(ForwardingState::Preserved), ..Default::default() };
    Open { graceful_restart: Some(restart), ..routers_open() }
}

#[test]
fn a_router_that_connects_anew_after_a_restart_is_told_everything_again() {
    let (mut bench, _) =
        SessionHarness::established(settings(), &restarting(), &["198.51.100.1/32"]);
    bench.advance(secs(5));
    let second = ConnectionId::Incoming(1);
    bench.accept(second);
    assert_eq!(bench.session.status().current_state, SessionState::Established);
    bench.send(second, &restarting().encode());
    assert_eq!(bench.events(), [&SessionEvent::Closed(CloseReason::PeerReconnected)]);
    bench.send(second, &KEEPALIVE);
    let told = crate::bgp::fsm::tests::bench::updates(bench.read_all(second));
    assert_eq!(told.iter().map(|update| update.advertised.len()).sum::<usize>(), 1);
}

#[test]
fn a_late_colliding_connection_is_no_restart() {
    let (mut bench, _) = SessionHarness::established(settings(), &restarting(), &[]);
    bench.advance(Duration::from_millis(100));
    let late = ConnectionId::Incoming(1);
    bench.accept(late);
    bench.send(late, &restarting().encode());
    assert_eq!(bench.events(), [&SessionEvent::Closed(CloseReason::PeerReconnected); 0]);
    assert_eq!(bench.session.status().current_state, SessionState::Established);
}

#[test]
fn with_bfd_graceful_restart_is_disabled_and_reported() {
    let mut both = settings();
    let short = Duration::from_millis(50);
    both.peer.options.bfd =
        Some(Bfd { transmit: short, receive: short, multiplier: NonZero::<u8>::MIN });
    both.previous_speaker = PreviousSpeaker::Crashed;
    let mut bench = SessionHarness::new(both);
    let connection = bench.connect();
    let messages = bench.written_messages(connection);
    let [BgpMessage::Open(open)] = messages.as_slice() else { panic!("{messages:?}") };
    assert_eq!(open.graceful_restart, None);
    bench.handle_input(PeerInput::Written(connection));
    bench.establish(connection, &open_with_graceful_restart());
    assert!(bench.events().contains(&&SessionEvent::GracefulRestartDisabled));
    assert!(!bench.session.status().params.unwrap().graceful_restart);
}
