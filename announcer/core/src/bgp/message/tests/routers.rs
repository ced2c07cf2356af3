//! Recorded messages of real routers.

use crate::bgp::message::{BgpMessage, MessageReader};
use crate::bgp::open::{Capability, ForwardingState, GracefulRestart, Open};
use crate::bgp::update::decode::ReceivedUpdate;
use crate::model::bgp_peer::RouterId;
use crate::wire::netlink::recording::parse_recording;
use ipnet::IpNet;
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;

pub(super) const BIRD: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/bgp_bird.hex"));
pub(super) const FRR: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/bgp_frr.hex"));
pub(super) const GOBGP: &str =
    include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/bgp_gobgp.hex"));

/// Returns the OPEN of a recording, and the prefixes and End-of-RIB markers of its UPDATEs, which have no errors.
fn read(recording: &str) -> (Open, Vec<IpNet>, Vec<Family>) {
    let octets = parse_recording(recording);
    let (mut reader, mut rest) = (MessageReader::default(), octets.as_slice());
    let Ok(Some(BgpMessage::Open(open))) = reader.next_message(&mut rest) else {
        panic!("no OPEN")
    };
    assert_eq!(reader.next_message(&mut rest), Ok(Some(BgpMessage::Keepalive)));
    let (mut prefixes, mut ends) = (Vec::new(), Vec::new());
    while let Some(message) = reader.next_message(&mut rest).unwrap() {
        let BgpMessage::Update(ReceivedUpdate {
            advertised: announced,
            withdrawn,
            end_of_rib,
            error,
        }) = message
        else {
            panic!("{message:?}");
        };
        assert_eq!((withdrawn, error), (vec![], None));
        prefixes.extend(announced);
        ends.extend(end_of_rib);
    }
    (open, prefixes, ends)
}

/// Returns the OPEN that all these routers send; `hold_time` in seconds.
fn open(hold_time: u64, capabilities: &[Capability], restart: GracefulRestart) -> Open {
    Open {
        asn: AsNumber(65002),
        hold_time: Duration::from_secs(hold_time),
        router_id: RouterId([10, 9, 9, 2].into()),
        families: [Family::V4, Family::V6].into(),
        capabilities: capabilities.iter().copied().collect(),
        roles: [].into(),
        graceful_restart: Some(restart),
    }
}

fn restart(restarted: bool, notifications: bool) -> GracefulRestart {
    let families =
        [(Family::V4, ForwardingState::NotPreserved), (Family::V6, ForwardingState::NotPreserved)]
            .into();
    GracefulRestart {
        restarted,
        notification_support: notifications,
        restart_time: Duration::from_secs(120),
        families,
    }
}

fn nets(texts: &[&str]) -> Vec<IpNet> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

#[test]
fn bird_recording_is_decoded() {
    use Capability::{EnhancedRouteRefresh, ExtendedNextHop, FourOctetAs, RouteRefresh};
    let capabilities = [RouteRefresh, EnhancedRouteRefresh, FourOctetAs, ExtendedNextHop];
    let prefixes = nets(&["192.0.2.0/24", "192.0.2.128/25", "2001:db8:b::/48"]);
    let expected =
        (open(240, &capabilities, restart(false, false)), prefixes, vec![Family::V4, Family::V6]);
    assert_eq!(read(BIRD), expected);
}

#[test]
fn frr_recording_is_decoded() {
    use Capability::{EnhancedRouteRefresh, FourOctetAs, RouteRefresh};
    let capabilities = [RouteRefresh, EnhancedRouteRefresh, FourOctetAs];
    let prefixes = nets(&[
        "192.0.2.0/24",
        "2001:db8::/128",
        "2001:db8::2/128",
        "198.51.100.0/32",
        "198.51.100.2/32",
        "2001:db8:b::/48",
    ]);
    let expected =
        (open(180, &capabilities, restart(true, true)), prefixes, vec![Family::V4, Family::V6]);
    assert_eq!(read(FRR), expected);
}

#[test]
fn gobgp_recording_is_decoded() {
    use Capability::{ExtendedNextHop, FourOctetAs, RouteRefresh};
    let capabilities = [RouteRefresh, FourOctetAs, ExtendedNextHop];
    let prefixes = nets(&["192.0.2.0/24"]);
    let expected =
        (open(90, &capabilities, restart(false, true)), prefixes, vec![Family::V4, Family::V6]);
    assert_eq!(read(GOBGP), expected);
}
