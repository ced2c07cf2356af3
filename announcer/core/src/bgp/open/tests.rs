use super::*;
use crate::bgp::message::{BgpMessage, MessageReader};

/// AS 4200000001, 90 s, 192.0.2.1, with all capabilities.
#[rustfmt::skip]
const GOLDEN: [u8; 76] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0, 76, 1,
    4, 0x5b, 0xa0, 0, 90, 192, 0, 2, 1,
    47, 2, 45,
    1, 4, 0, 1, 0, 1,
    1, 4, 0, 2, 0, 1,
    2, 0,
    70, 0,
    65, 4, 0xfa, 0x56, 0xea, 0x01,
    5, 6, 0, 1, 0, 1, 0, 2,
    9, 1, 3,
    64, 10, 0xc0, 0x78, 0, 1, 1, 0x80, 0, 2, 1, 0,
];

fn open() -> Open {
    use Capability::{EnhancedRouteRefresh, ExtendedNextHop, FourOctetAs, RouteRefresh};
    Open {
        asn: AsNumber(4_200_000_001),
        hold_time: Duration::from_secs(90),
        router_id: RouterId([192, 0, 2, 1].into()),
        families: [Family::V4, Family::V6].into(),
        capabilities: [RouteRefresh, EnhancedRouteRefresh, FourOctetAs, ExtendedNextHop].into(),
        roles: [BgpRole::CUSTOMER].into(),
        graceful_restart: Some(GracefulRestart {
            restarted: true,
            notification_support: true,
            restart_time: Duration::from_secs(120),
            families: [
                (Family::V4, ForwardingState::Preserved),
                (Family::V6, ForwardingState::NotPreserved),
            ]
            .into(),
        }),
    }
}

/// Parses an OPEN of AS 65002 with `rest` behind its identifier.
fn read(rest: &[u8]) -> Result<Open, ErrorCode> {
    let body = [&[4, 0xfd, 0xea, 0, 180, 192, 0, 2, 2], rest].concat();
    decode_open(&body).map_err(|error| error.notification.error_code)
}

#[test]
fn open_encoding_matches_rfcs() {
    assert_eq!(open().encode(), GOLDEN);
    let read = MessageReader::default().next_message(&mut GOLDEN.as_slice());
    assert_eq!(read, Ok(Some(BgpMessage::Open(open()))));
}

#[test]
fn family_defaults_to_ipv4_without_multiprotocol() {
    assert_eq!(read(&[0]).unwrap().families, [Family::V4].into());
    assert_eq!(read(&[4, 2, 2, 2, 0]).unwrap().families, [Family::V4].into());
    let only_multicast = [8, 2, 6, 1, 4, 0, 1, 0, 2];
    assert_eq!(read(&only_multicast).unwrap().families, [].into());
}

#[test]
fn capabilities_are_read_from_one_or_many_parameters() {
    let many = read(&[12, 2, 2, 2, 0, 2, 6, 1, 4, 0, 2, 0, 1]).unwrap();
    assert_eq!(many.capabilities, [Capability::RouteRefresh].into());
    assert_eq!(many.families, [Family::V6].into());
    assert_eq!(read(&[10, 2, 8, 2, 0, 1, 4, 0, 2, 0, 1]), Ok(many.clone()));
    for length in [255, 254, 1] {
        let extended = [length, 255, 0, 11, 2, 0, 8, 2, 0, 1, 4, 0, 2, 0, 1];
        assert_eq!(read(&extended), Ok(many.clone()), "as RFC 9072 has them");
    }
}

#[test]
fn unknown_and_malformed_capabilities_are_ignored() {
    let strange = [73, 3, 1, b'a', 0, 65, 2, 0, 1, 64, 1, 0, 2, 1, 0];
    let parameters = [&[17, 2, 15], &strange[..]].concat();
    assert_eq!(read(&parameters), read(&[0]));
}

#[test]
fn unacceptable_open_is_refused_with_its_error_code() {
    for (body, cause, data) in [
        (&[3, 0, 1, 0, 90, 1, 1, 1, 1, 0][..], ErrorCode::UNSUPPORTED_VERSION, &[0, 4][..]),
        (&[4, 0, 0, 0, 90, 1, 1, 1, 1, 0], ErrorCode::BAD_PEER_AS, &[]),
        (&[4, 0, 1, 0, 90, 0, 0, 0, 0, 0], ErrorCode::BAD_BGP_IDENTIFIER, &[]),
        (&[4, 0, 1, 0, 2, 1, 1, 1, 1, 0], ErrorCode::UNACCEPTABLE_HOLD_TIME, &[]),
        (&[4, 0, 1, 0, 9, 1, 1, 1, 1, 2, 1, 0], ErrorCode::UNSUPPORTED_OPTIONAL_PARAMETER, &[]),
        (&[4, 0, 1, 0, 9, 1, 1, 1, 1, 8, 2, 6, 65, 4, 0, 0, 0, 0], ErrorCode::BAD_PEER_AS, &[]),
    ] {
        let refused = decode_open(body).unwrap_err().notification;
        assert_eq!((refused.error_code, &refused.data[..]), (cause, data), "{body:?}");
    }
}

#[test]
fn inconsistent_lengths_are_rejected() {
    for rest in [
        &[][..],
        &[1],
        &[0, 0],
        &[1, 2],
        &[3, 2, 2, 2],
        &[3, 2, 1, 2],
        &[4, 2, 2, 65, 4],
        &[255, 255, 0],
        &[255, 255, 0, 2, 2, 0],
    ] {
        assert_eq!(read(rest), Err(ErrorCode::MALFORMED_OPEN), "{rest:?}");
    }
}
