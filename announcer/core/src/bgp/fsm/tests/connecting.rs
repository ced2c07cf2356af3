use crate::bgp::fsm::tests::bench::{SessionHarness, routers_open, secs, settings};
use crate::bgp::fsm::{ConnectionId, PeerInput, PeerOutput, SessionEvent};
use crate::bgp::message::{BgpMessage, KEEPALIVE};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open::{Capability, Open};
use crate::bgp::session_status::{CloseReason, SessionState};
use crate::model::bgp_peer::{BgpRole, RouterId};
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;

/// Returns the start times of all attempts in the next minutes, in milliseconds.
fn attempts(bench: &mut SessionHarness, minutes: u64) -> Vec<u128> {
    let mut begun = Vec::new();
    for millisecond in 0..u128::from(minutes) * 60_000 {
        bench.advance(Duration::from_millis(1));
        if bench.outputs.drain(..).any(|output| matches!(output, PeerOutput::Connect(_))) {
            begun.push(millisecond);
        }
    }
    begun
}

#[test]
fn a_connection_attempt_times_out_after_three_seconds() {
    let mut bench = SessionHarness::new(settings());
    bench.advance(Duration::from_millis(2999));
    assert_eq!(bench.outputs, [PeerOutput::Connect(ConnectionId::Outgoing(1))]);
    bench.advance(Duration::from_millis(1));
    let closed = PeerOutput::Close { connection: ConnectionId::Outgoing(1), last_message: None };
    let told = PeerOutput::Event(SessionEvent::NotEstablished(CloseReason::ConnectTimeout));
    assert_eq!(bench.outputs.get(1..), Some([closed, told].as_slice()));
}

#[test]
fn attempts_come_after_one_second_and_then_ever_less_often_up_to_ten() {
    let mut bench = SessionHarness::new(settings());
    let begun = attempts(&mut bench, 3);
    let pauses: Vec<_> = begun.windows(2).map(|pair| pair[1] - pair[0] - 3_000).collect();
    for (pause, longest) in pauses.iter().zip([1_000, 2_000, 4_000, 8_000, 10_000, 10_000]) {
        assert!((longest * 3 / 4..=longest + 1).contains(pause), "{pauses:?}");
    }
    assert!(pauses.len() > 10, "{pauses:?}");
}

#[test]
fn two_sessions_do_not_try_at_the_same_moments() {
    let begun = |seed| {
        let mut bench =
            SessionHarness::new(crate::bgp::fsm::SessionSettings { seed, ..settings() });
        attempts(&mut bench, 1)
    };
    assert_ne!(begun(1), begun(2));
    assert_eq!(begun(1), begun(1));
}

#[test]
fn the_reason_for_failed_attempts_is_reported_once() {
    let mut bench = SessionHarness::new(settings());
    bench.advance(secs(120));
    assert_eq!(bench.events(), [&SessionEvent::NotEstablished(CloseReason::ConnectTimeout)]);
    assert!(bench.session.status().last_error.is_some_and(|(at, _)| at.since_start() > secs(100)));
}

#[test]
fn the_session_is_established_after_open_and_keepalive_of_both_sides() {
    let mut bench = SessionHarness::new(settings());
    let connection = bench.connect();
    let said = bench.written_messages(connection);
    let [BgpMessage::Open(open)] = said.as_slice() else { panic!("{said:?}") };
    assert_eq!((open.asn, open.router_id), (AsNumber(65000), settings().peer.router_id));
    assert_eq!(open.families, BTreeSet::from([Family::V4, Family::V6]));
    bench.handle_input(PeerInput::Written(connection));
    bench.send(connection, &routers_open().encode());
    assert_eq!(bench.session.status().current_state, SessionState::OpenConfirm);
    assert_eq!(bench.written_messages(connection), [BgpMessage::Keepalive]);
    bench.send(connection, &KEEPALIVE);
    let report = bench.session.status();
    assert_eq!((report.current_state, report.established_count), (SessionState::Established, 1));
    let agreed = report.params.unwrap();
    assert_eq!((agreed.peer_as, agreed.hold_time), (AsNumber(65001), secs(30)));
    assert_eq!(bench.events(), [&SessionEvent::Established(agreed)]);
}

/// Returns the reply of the session to this OPEN: the session parameters, or the error.
fn negotiate(
    settings: crate::bgp::fsm::SessionSettings,
    open: &Open,
) -> Result<crate::bgp::session_status::SessionParams, ErrorCode> {
    let mut bench = SessionHarness::new(settings);
    let connection = bench.connect();
    bench.establish(connection, open);
    let agreed = bench.session.status().params;
    agreed.ok_or_else(|| bench.closing_notification(connection).unwrap().error_code)
}

#[test]
fn a_router_of_another_as_is_refused_unless_any_will_do() {
    let open = Open { asn: AsNumber(4_200_000_001), ..routers_open() };
    assert_eq!(negotiate(settings(), &open), Err(ErrorCode::BAD_PEER_AS));
    let mut any = settings();
    any.peer.options.peer_as = None;
    assert_eq!(negotiate(any, &open).unwrap().peer_as, AsNumber(4_200_000_001));
}

#[test]
fn a_router_with_an_unexpected_role_is_refused() {
    let mut customer = settings();
    customer.peer.options.role = Some(BgpRole::CUSTOMER);
    let router = |roles: &[BgpRole]| {
        negotiate(
            customer.clone(),
            &Open { roles: roles.iter().copied().collect(), ..routers_open() },
        )
    };
    assert!(router(&[]).is_ok() && router(&[BgpRole::PROVIDER]).is_ok());
    let contradiction = [BgpRole::PROVIDER, BgpRole::CUSTOMER];
    for roles in [&contradiction[..], &[BgpRole::CUSTOMER], &[BgpRole(9)]] {
        assert_eq!(router(roles), Err(ErrorCode::ROLE_MISMATCH), "{roles:?}");
    }
}

#[test]
fn our_own_identifier_is_refused_within_our_as_and_nowhere_else() {
    let ours = settings().peer.router_id;
    let open = Open { router_id: ours, ..routers_open() };
    assert_eq!(negotiate(settings(), &open).unwrap().router_id, ours);
    let mut internal = settings();
    internal.peer.options.peer_as = Some(internal.peer.local_as);
    let open = Open { asn: internal.peer.local_as, ..open };
    assert_eq!(negotiate(internal, &open), Err(ErrorCode::BAD_BGP_IDENTIFIER));
}

#[test]
fn a_family_is_exchanged_only_where_both_have_it() {
    let open = Open { families: BTreeSet::from([Family::V6]), ..routers_open() };
    assert_eq!(negotiate(settings(), &open).unwrap().families, BTreeSet::from([Family::V6]));
    let mut old = settings();
    old.peer.families = BTreeSet::from([Family::V4]);
    assert_eq!(negotiate(old, &open), Err(ErrorCode::UNSUPPORTED_CAPABILITY));
}

/// OPEN of a router without capabilities.
fn plain() -> Open {
    let open = routers_open();
    Open { families: BTreeSet::from([Family::V4]), capabilities: BTreeSet::new(), ..open }
}

#[test]
fn a_router_without_capabilities_gets_ipv4() {
    assert_eq!(negotiate(settings(), &plain()).unwrap().families, BTreeSet::from([Family::V4]));
}

#[test]
fn a_router_that_refuses_capabilities_is_tried_again_without() {
    let mut bench = SessionHarness::new(settings());
    let connection = bench.connect();
    let refusal = Notification::from(ErrorCode::UNSUPPORTED_OPTIONAL_PARAMETER);
    bench.send(connection, &refusal.encode());
    bench.outputs.clear();
    bench.advance(secs(1));
    let connection = bench.connect();
    let header_and_fixed_part = 29;
    let said = bench.outputs.iter().find_map(|output| match output {
        PeerOutput::Write { octets, .. } => Some(octets.len()),
        _ => None,
    });
    assert_eq!(said, Some(header_and_fixed_part));
    bench.establish(connection, &plain());
    assert_eq!(bench.session.status().params.unwrap().families, BTreeSet::from([Family::V4]));
}

/// Returns the connection that is kept after a collision, in which the router's OPEN arrives first on the one that the
/// session opened.
fn collision_winner(identifier: RouterId, asn: AsNumber) -> ConnectionId {
    let mut settings = settings();
    settings.peer.options.peer_as = None;
    let mut bench = SessionHarness::new(settings);
    let (ours, theirs) = (bench.connect(), ConnectionId::Incoming(7));
    bench.accept(theirs);
    let open = Open { router_id: identifier, asn, ..routers_open() };
    bench.send(ours, &open.encode());
    bench.send(theirs, &open.encode());
    let (stays, goes) =
        match bench.outputs.iter().any(
            |output| matches!(output, PeerOutput::Close { connection, .. } if *connection == ours),
        ) {
            true => (theirs, ours),
            false => (ours, theirs),
        };
    assert_eq!(
        bench.closing_notification(goes).unwrap().error_code,
        ErrorCode::COLLISION_RESOLUTION
    );
    bench.send(stays, &KEEPALIVE);
    assert_eq!(bench.session.status().current_state, SessionState::Established);
    stays
}

#[test]
fn of_two_connections_the_one_that_the_higher_identifier_made_stays() {
    let id = |last| RouterId(Ipv4Addr::new(10, 0, 0, last));
    assert_eq!(collision_winner(id(1), AsNumber(65001)), ConnectionId::Outgoing(1));
    assert_eq!(collision_winner(id(3), AsNumber(65001)), ConnectionId::Incoming(7));
    // RFC 6286: with equal identifiers the higher AS number decides.
    assert_eq!(collision_winner(id(2), AsNumber(64999)), ConnectionId::Outgoing(1));
    assert_eq!(collision_winner(id(2), AsNumber(65001)), ConnectionId::Incoming(7));
}

#[test]
fn a_connection_that_is_not_needed_any_more_is_closed() {
    let mut bench = SessionHarness::new(settings());
    let theirs = ConnectionId::Incoming(1);
    bench.advance(Duration::ZERO);
    bench.accept(theirs);
    bench.establish(theirs, &routers_open());
    assert!(bench.outputs.contains(&PeerOutput::Close {
        connection: ConnectionId::Outgoing(1),
        last_message: None
    }));
    bench.outputs.clear();
    bench.advance(secs(20));
    assert!(!bench.outputs.iter().any(|output| matches!(output, PeerOutput::Connect(_))));
}

#[test]
fn a_second_connection_does_not_end_a_session_that_stands() {
    let (mut bench, _) = SessionHarness::established(settings(), &routers_open(), &[]);
    bench.advance(secs(5));
    let second = ConnectionId::Incoming(1);
    bench.accept(second);
    bench.send(second, &routers_open().encode());
    assert_eq!(
        bench.closing_notification(second).unwrap().error_code,
        ErrorCode::COLLISION_RESOLUTION
    );
    assert_eq!(bench.session.status().current_state, SessionState::Established);
}

#[test]
fn an_unexpected_message_closes_the_connection() {
    let mut bench = SessionHarness::new(settings());
    let connection = bench.connect();
    bench.send(connection, &KEEPALIVE);
    let last = bench.closing_notification(connection).unwrap();
    assert_eq!((last.error_code, last.data), (ErrorCode::UNEXPECTED_IN_OPEN_SENT, vec![4]));
}

#[test]
fn capabilities_are_agreed_on_only_where_both_have_them() {
    let open = Open { capabilities: BTreeSet::from([Capability::FourOctetAs]), ..routers_open() };
    let (mut bench, connection) =
        SessionHarness::established(settings(), &open, &["198.51.100.1/32"]);
    let request = crate::bgp::message::RouteRefresh {
        family: Family::V4,
        subtype: crate::bgp::message::RefreshSubtype::Request,
    };
    bench.send(connection, &request.encode());
    let negotiate = bench.read_all(connection);
    assert!(
        !negotiate.iter().any(|message| matches!(message, BgpMessage::RouteRefresh(_))),
        "{negotiate:?}"
    );
}
