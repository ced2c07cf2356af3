use crate::bgp::fsm::tests::harness::{SessionHarness, routers_open, secs, settings};
use crate::bgp::fsm::{ConnectionId, PeerInput, PeerOutput, SessionEvent};
use crate::bgp::message::{BgpMessage, KEEPALIVE};
use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open::{Capability, Open};
use crate::bgp::session_status::{CloseReason, SessionState};
use crate::model::bgp_peer::RouterId;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::peer_options::BgpRole;

/// Returns the start times of all attempts in the next minutes, in milliseconds.
fn attempts(harness: &mut SessionHarness, minutes: u64) -> Vec<u128> {
    let mut begun = Vec::new();
    for millisecond in 0..u128::from(minutes) * 60_000 {
        harness.advance(Duration::from_millis(1));
        if harness.outputs.drain(..).any(|output| matches!(output, PeerOutput::Connect(_))) {
            begun.push(millisecond);
        }
    }
    begun
}

#[test]
fn connection_attempt_times_out_after_three_seconds() {
    let mut harness = SessionHarness::new(settings());
    harness.advance(Duration::from_millis(2999));
    assert_eq!(harness.outputs, [PeerOutput::Connect(ConnectionId::Outgoing(1))]);
    harness.advance(Duration::from_millis(1));
    let closed = PeerOutput::Close { connection: ConnectionId::Outgoing(1), last_message: None };
    let told = PeerOutput::Event(SessionEvent::NotEstablished(CloseReason::ConnectTimeout));
    assert_eq!(harness.outputs.get(1..), Some([closed, told].as_slice()));
}

#[test]
fn connect_retry_backs_off_from_one_to_ten_seconds() {
    let mut harness = SessionHarness::new(settings());
    let begun = attempts(&mut harness, 3);
    let pauses: Vec<_> = begun.windows(2).map(|pair| pair[1] - pair[0] - 3_000).collect();
    for (pause, longest) in pauses.iter().zip([1_000, 2_000, 4_000, 8_000, 10_000, 10_000]) {
        assert!((longest * 3 / 4..=longest + 1).contains(pause), "{pauses:?}");
    }
    assert!(pauses.len() > 10, "{pauses:?}");
}

#[test]
fn connect_retries_of_two_sessions_are_jittered() {
    let begun = |seed| {
        let mut harness =
            SessionHarness::new(crate::bgp::fsm::SessionSettings { seed, ..settings() });
        attempts(&mut harness, 1)
    };
    assert_ne!(begun(1), begun(2));
    assert_eq!(begun(1), begun(1));
}

#[test]
fn connect_failure_reason_is_reported_once() {
    let mut harness = SessionHarness::new(settings());
    harness.advance(secs(120));
    assert_eq!(harness.events(), [&SessionEvent::NotEstablished(CloseReason::ConnectTimeout)]);
    assert!(
        harness.session.status().last_error.is_some_and(|(at, _)| at.since_start() > secs(100))
    );
}

#[test]
fn session_is_established_after_open_and_keepalive() {
    let mut harness = SessionHarness::new(settings());
    let connection = harness.connect();
    let said = harness.written_messages(connection);
    let [BgpMessage::Open(open)] = said.as_slice() else { panic!("{said:?}") };
    assert_eq!((open.asn, open.router_id), (AsNumber(65000), settings().peer.router_id));
    assert_eq!(open.families, BTreeSet::from([Family::V4, Family::V6]));
    harness.handle_input(PeerInput::Written(connection));
    harness.send(connection, &routers_open().encode());
    assert_eq!(harness.session.status().current_state, SessionState::OpenConfirm);
    assert_eq!(harness.written_messages(connection), [BgpMessage::Keepalive]);
    harness.send(connection, &KEEPALIVE);
    let report = harness.session.status();
    assert_eq!((report.current_state, report.established_count), (SessionState::Established, 1));
    let agreed = report.params.unwrap();
    assert_eq!((agreed.peer_as, agreed.hold_time), (AsNumber(65001), secs(30)));
    assert_eq!(harness.events(), [&SessionEvent::Established(agreed)]);
}

/// Returns the reply of the session to this OPEN: the session parameters, or the error.
fn negotiate(
    settings: crate::bgp::fsm::SessionSettings,
    open: &Open,
) -> Result<crate::bgp::session_status::SessionParams, ErrorCode> {
    let mut harness = SessionHarness::new(settings);
    let connection = harness.connect();
    harness.establish(connection, open);
    let agreed = harness.session.status().params;
    agreed.ok_or_else(|| harness.closing_notification(connection).unwrap().error_code)
}

#[test]
fn unexpected_peer_as_is_rejected_unless_any_is_allowed() {
    let open = Open { asn: AsNumber(4_200_000_001), ..routers_open() };
    assert_eq!(negotiate(settings(), &open), Err(ErrorCode::BAD_PEER_AS));
    let mut any = settings();
    any.peer.options.peer_as = None;
    assert_eq!(negotiate(any, &open).unwrap().peer_as, AsNumber(4_200_000_001));
}

#[test]
fn unexpected_peer_role_is_rejected() {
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
fn own_identifier_is_rejected_only_within_own_as() {
    let ours = settings().peer.router_id;
    let open = Open { router_id: ours, ..routers_open() };
    assert_eq!(negotiate(settings(), &open).unwrap().router_id, ours);
    let mut internal = settings();
    internal.peer.options.peer_as = Some(internal.peer.local_as);
    let open = Open { asn: internal.peer.local_as, ..open };
    assert_eq!(negotiate(internal, &open), Err(ErrorCode::BAD_BGP_IDENTIFIER));
}

#[test]
fn only_common_families_are_negotiated() {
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
fn router_without_capabilities_gets_ipv4() {
    assert_eq!(negotiate(settings(), &plain()).unwrap().families, BTreeSet::from([Family::V4]));
}

#[test]
fn rejected_capabilities_are_omitted_on_retry() {
    let mut harness = SessionHarness::new(settings());
    let connection = harness.connect();
    let refusal = Notification::from(ErrorCode::UNSUPPORTED_OPTIONAL_PARAMETER);
    harness.send(connection, &refusal.encode());
    harness.outputs.clear();
    harness.advance(secs(1));
    let connection = harness.connect();
    let header_and_fixed_part = 29;
    let said = harness.outputs.iter().find_map(|output| match output {
        PeerOutput::Write { octets, .. } => Some(octets.len()),
        _ => None,
    });
    assert_eq!(said, Some(header_and_fixed_part));
    harness.establish(connection, &plain());
    assert_eq!(harness.session.status().params.unwrap().families, BTreeSet::from([Family::V4]));
}

/// Returns the connection that is kept after a collision, in which the router's OPEN arrives first on the one that the
/// session opened.
fn collision_winner(identifier: RouterId, asn: AsNumber) -> ConnectionId {
    let mut settings = settings();
    settings.peer.options.peer_as = None;
    let mut harness = SessionHarness::new(settings);
    let (ours, theirs) = (harness.connect(), ConnectionId::Incoming(7));
    harness.accept(theirs);
    let open = Open { router_id: identifier, asn, ..routers_open() };
    harness.send(ours, &open.encode());
    harness.send(theirs, &open.encode());
    let (stays, goes) =
        match harness.outputs.iter().any(
            |output| matches!(output, PeerOutput::Close { connection, .. } if *connection == ours),
        ) {
            true => (theirs, ours),
            false => (ours, theirs),
        };
    assert_eq!(
        harness.closing_notification(goes).unwrap().error_code,
        ErrorCode::COLLISION_RESOLUTION
    );
    harness.send(stays, &KEEPALIVE);
    assert_eq!(harness.session.status().current_state, SessionState::Established);
    stays
}

#[test]
fn collision_keeps_connection_of_higher_identifier() {
    let id = |last| RouterId(Ipv4Addr::new(10, 0, 0, last));
    assert_eq!(collision_winner(id(1), AsNumber(65001)), ConnectionId::Outgoing(1));
    assert_eq!(collision_winner(id(3), AsNumber(65001)), ConnectionId::Incoming(7));
    // RFC 6286: with equal identifiers the higher AS number decides.
    assert_eq!(collision_winner(id(2), AsNumber(64999)), ConnectionId::Outgoing(1));
    assert_eq!(collision_winner(id(2), AsNumber(65001)), ConnectionId::Incoming(7));
}

#[test]
fn redundant_connection_is_closed() {
    let mut harness = SessionHarness::new(settings());
    let theirs = ConnectionId::Incoming(1);
    harness.advance(Duration::ZERO);
    harness.accept(theirs);
    harness.establish(theirs, &routers_open());
    assert!(harness.outputs.contains(&PeerOutput::Close {
        connection: ConnectionId::Outgoing(1),
        last_message: None
    }));
    harness.outputs.clear();
    harness.advance(secs(20));
    assert!(!harness.outputs.iter().any(|output| matches!(output, PeerOutput::Connect(_))));
}

#[test]
fn second_connection_keeps_established_session() {
    let (mut harness, _) = SessionHarness::established(settings(), &routers_open(), &[]);
    harness.advance(secs(5));
    let second = ConnectionId::Incoming(1);
    harness.accept(second);
    harness.send(second, &routers_open().encode());
    assert_eq!(
        harness.closing_notification(second).unwrap().error_code,
        ErrorCode::COLLISION_RESOLUTION
    );
    assert_eq!(harness.session.status().current_state, SessionState::Established);
}

#[test]
fn unexpected_message_closes_the_connection() {
    let mut harness = SessionHarness::new(settings());
    let connection = harness.connect();
    harness.send(connection, &KEEPALIVE);
    let last = harness.closing_notification(connection).unwrap();
    assert_eq!((last.error_code, last.data), (ErrorCode::UNEXPECTED_IN_OPEN_SENT, vec![4]));
}

#[test]
fn only_common_capabilities_are_negotiated() {
    let open = Open { capabilities: BTreeSet::from([Capability::FourOctetAs]), ..routers_open() };
    let (mut harness, connection) =
        SessionHarness::established(settings(), &open, &["198.51.100.1/32"]);
    let request = crate::bgp::message::RouteRefresh {
        family: Family::V4,
        subtype: crate::bgp::message::RefreshSubtype::Request,
    };
    harness.send(connection, &request.encode());
    let messages = harness.read_all(connection);
    assert!(
        !messages.iter().any(|message| matches!(message, BgpMessage::RouteRefresh(_))),
        "{messages:?}"
    );
}
