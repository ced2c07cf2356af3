use crate::bgp::fsm::tests::harness::{
    SessionHarness, open_with_graceful_restart, routers_open, secs, settings,
};
use crate::bgp::fsm::{ConnectionId, PeerInput, PreviousSpeaker, SessionEvent, SessionSettings};
use crate::bgp::message::{BgpMessage, KEEPALIVE};
use crate::bgp::open::{ForwardingState, GracefulRestart, Open};
use crate::bgp::session_status::{CloseReason, SessionState};
use std::collections::BTreeMap;
use std::num::NonZero;
use std::time::Duration;
use types::address::Family;
use types::bgp::peer_options::Bfd;

/// Returns the graceful restart capability that the session sends on a new connection, then loses the connection.
fn sent_graceful_restart(harness: &mut SessionHarness) -> GracefulRestart {
    let connection = harness.connect();
    let messages = harness.written_messages(connection);
    let [BgpMessage::Open(open)] = messages.as_slice() else { panic!("{messages:?}") };
    let restart = open.graceful_restart.clone().expect("no graceful restart");
    harness.handle_input(PeerInput::Written(connection));
    harness.establish(connection, &open_with_graceful_restart());
    harness.advance(secs(11));
    harness.handle_input(PeerInput::ConnectionLost {
        connection,
        error: "connection reset by peer".to_owned(),
    });
    restart
}

fn families(forwarding: ForwardingState) -> BTreeMap<Family, ForwardingState> {
    BTreeMap::from([(Family::V4, forwarding), (Family::V6, forwarding)])
}

#[test]
fn restart_after_crash_asks_router_to_keep_routes() {
    let mut harness = SessionHarness::new(SessionSettings {
        previous_speaker: PreviousSpeaker::Crashed,
        ..settings()
    });
    let restart = sent_graceful_restart(&mut harness);
    assert!(restart.restarted);
    // After the hold time the node counts as failed, and its routes are to be dropped.
    assert!(!restart.notification_support);
    assert_eq!(
        (restart.restart_time, restart.families),
        (secs(120), families(ForwardingState::Preserved))
    );
    // The routes were not complete yet.
    assert!(sent_graceful_restart(&mut harness).restarted);
    harness.set_routes(&["198.51.100.1/32"]);
    sent_graceful_restart(&mut harness);
    assert!(!sent_graceful_restart(&mut harness).restarted);
}

#[test]
fn forwarding_state_is_not_preserved_after_boot() {
    let mut harness = SessionHarness::new(settings());
    assert_eq!(
        sent_graceful_restart(&mut harness).families,
        families(ForwardingState::NotPreserved)
    );
    let again = sent_graceful_restart(&mut harness);
    assert_eq!((again.restarted, again.families), (false, families(ForwardingState::Preserved)));
}

/// OPEN of a router that restarts gracefully itself.
fn restarting() -> Open {
    let restart =
        GracefulRestart { families: families(ForwardingState::Preserved), ..Default::default() };
    Open { graceful_restart: Some(restart), ..routers_open() }
}

#[test]
fn restarted_router_gets_all_routes_again() {
    let (mut harness, _) =
        SessionHarness::established(settings(), &restarting(), &["198.51.100.1/32"]);
    harness.advance(secs(5));
    let second = ConnectionId::Incoming(1);
    harness.accept(second);
    assert_eq!(harness.session.status().current_state, SessionState::Established);
    harness.send(second, &restarting().encode());
    assert_eq!(harness.events(), [&SessionEvent::Closed(CloseReason::PeerReconnected)]);
    harness.send(second, &KEEPALIVE);
    let sent = crate::bgp::fsm::tests::harness::updates(harness.read_all(second));
    assert_eq!(sent.iter().map(|update| update.advertised.len()).sum::<usize>(), 1);
}

#[test]
fn late_colliding_connection_is_no_restart() {
    let (mut harness, _) = SessionHarness::established(settings(), &restarting(), &[]);
    harness.advance(Duration::from_millis(100));
    let late = ConnectionId::Incoming(1);
    harness.accept(late);
    harness.send(late, &restarting().encode());
    assert_eq!(harness.events(), [&SessionEvent::Closed(CloseReason::PeerReconnected); 0]);
    assert_eq!(harness.session.status().current_state, SessionState::Established);
}

#[test]
fn bfd_disables_graceful_restart_and_reports_it() {
    let mut both = settings();
    let short = Duration::from_millis(50);
    both.peer.options.bfd =
        Some(Bfd { transmit: short, receive: short, multiplier: NonZero::<u8>::MIN });
    both.previous_speaker = PreviousSpeaker::Crashed;
    let mut harness = SessionHarness::new(both);
    let connection = harness.connect();
    let messages = harness.written_messages(connection);
    let [BgpMessage::Open(open)] = messages.as_slice() else { panic!("{messages:?}") };
    assert_eq!(open.graceful_restart, None);
    harness.handle_input(PeerInput::Written(connection));
    harness.establish(connection, &open_with_graceful_restart());
    assert!(harness.events().contains(&&SessionEvent::GracefulRestartDisabled));
    assert!(!harness.session.status().params.unwrap().graceful_restart);
}
