use crate::bgp::fsm::tests::harness::{SessionHarness, routers_open, routes, secs, settings};
use crate::bgp::fsm::{DesiredRoutes, PeerInput, SessionEvent};
use crate::bgp::message::{BgpMessage, RefreshSubtype, RouteRefresh};
use crate::bgp::open::{Capability, Open};
use crate::bgp::update::encode::NotAdvertisedReason;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Family;

const ONE: &str = "198.51.100.1/32";
const TWO: &str = "198.51.100.2/32";

/// Describes each message in a short text.
fn describe(messages: Vec<BgpMessage>) -> Vec<String> {
    let word = |message| match message {
        BgpMessage::Update(update) => {
            match (update.end_of_rib, update.advertised, update.withdrawn) {
                (Some(family), ..) => format!("end of {family}"),
                (None, announced, gone) if gone.is_empty() => format!("+{}", announced.len()),
                (None, announced, gone) => format!("+{} -{}", announced.len(), gone.len()),
            }
        }
        BgpMessage::RouteRefresh(RouteRefresh { family, subtype: refresh }) => {
            format!("{refresh:?} {family}")
        }
        other => format!("{other:?}"),
    };
    messages.into_iter().map(word).collect()
}

#[test]
fn all_routes_are_sent_before_end_of_rib() {
    let mut harness = SessionHarness::new(settings());
    harness.set_routes(&[ONE, TWO]);
    let connection = harness.connect();
    harness.send(connection, &routers_open().encode());
    harness.read_all(connection);
    harness.send(connection, &crate::bgp::message::KEEPALIVE);
    assert_eq!(describe(harness.read_all(connection)), ["+2", "end of IPv4", "end of IPv6"]);
    assert_eq!(harness.session.status().advertised_prefixes, 2);
    assert_eq!(harness.session.advertised_routes().count(), 2);
}

#[test]
fn end_of_rib_waits_for_complete_routes() {
    let mut harness = SessionHarness::new(settings());
    harness.handle_input(PeerInput::DesiredRoutes(DesiredRoutes {
        routes: routes(&[ONE]),
        complete: false,
    }));
    let connection = harness.connect();
    harness.send(connection, &routers_open().encode());
    harness.read_all(connection);
    harness.send(connection, &crate::bgp::message::KEEPALIVE);
    assert_eq!(describe(harness.read_all(connection)), ["+1"]);
    harness.set_routes(&[ONE, TWO]);
    assert_eq!(describe(harness.read_all(connection)), ["+1", "end of IPv4", "end of IPv6"]);
}

#[test]
fn only_changed_routes_are_sent() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE, TWO]);
    harness.set_routes(&[ONE, "198.51.100.3/32"]);
    assert_eq!(describe(harness.read_all(connection)), ["+1", "+0 -1"]);
}

fn request_refresh(
    harness: &mut SessionHarness,
    connection: crate::bgp::fsm::ConnectionId,
    family: Family,
) {
    let request = RouteRefresh { family, subtype: RefreshSubtype::Request };
    harness.send(connection, &request.encode());
}

#[test]
fn enhanced_route_refresh_has_begin_and_end_markers() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE, TWO]);
    request_refresh(&mut harness, connection, Family::V4);
    assert_eq!(describe(harness.read_all(connection)), ["Begin IPv4", "+2", "End IPv4"]);
}

#[test]
fn plain_route_refresh_has_no_markers() {
    let capabilities = BTreeSet::from([Capability::RouteRefresh, Capability::FourOctetAs]);
    let open = Open { capabilities, ..routers_open() };
    let (mut harness, connection) = SessionHarness::established(settings(), &open, &[ONE, TWO]);
    request_refresh(&mut harness, connection, Family::V4);
    assert_eq!(describe(harness.read_all(connection)), ["+2"]);
}

#[test]
fn route_refresh_waits_for_end_of_rib() {
    let mut harness = SessionHarness::new(settings());
    harness.handle_input(PeerInput::DesiredRoutes(DesiredRoutes {
        routes: routes(&[ONE]),
        complete: false,
    }));
    let connection = harness.connect();
    harness.establish(connection, &routers_open());
    request_refresh(&mut harness, connection, Family::V4);
    assert_eq!(describe(harness.read_all(connection)), [""; 0]);
    harness.set_routes(&[ONE]);
    let ends = ["end of IPv4", "end of IPv6"].into_iter();
    let sent: Vec<_> = ends.chain(["Begin IPv4", "+1", "End IPv4"]).collect();
    assert_eq!(describe(harness.read_all(connection)), sent);
}

#[test]
fn route_refreshes_are_limited_to_one_per_second() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE]);
    let mut answers = 0;
    for _ in 0..1_000 {
        request_refresh(&mut harness, connection, Family::V4);
        answers += describe(harness.read_all(connection))
            .iter()
            .filter(|line| *line == "Begin IPv4")
            .count();
        harness.advance(Duration::from_millis(5));
    }
    assert!((5..=6).contains(&answers), "{answers}");
}

#[test]
fn unadvertisable_routes_are_reported_once() {
    let (mut harness, connection) =
        SessionHarness::established(settings(), &routers_open(), &[ONE]);
    harness.set_routes(&[ONE, "2001:db8::1/128"]);
    harness.read_all(connection);
    let example = "2001:db8::1/128".parse().unwrap();
    let sent = SessionEvent::RoutesNotAdvertised {
        count: 1,
        example,
        reason: NotAdvertisedReason::NextHop,
    };
    assert_eq!(harness.events(), [&sent]);
    assert_eq!(
        (
            harness.session.status().advertised_prefixes,
            harness.session.status().not_advertised_prefixes
        ),
        (1, 1)
    );
    harness.set_routes(&[TWO, "2001:db8::1/128"]);
    harness.read_all(connection);
    harness.advance(secs(1));
    assert_eq!(harness.events(), [&sent]);
}
