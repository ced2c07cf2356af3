use super::ErrorHandling::{DiscardAttribute, TreatAsWithdraw};
use super::*;

const ORIGIN: &[u8] = &[0x40, 1, 1, 0];
const AS_PATH: &[u8] = &[0x40, 2, 6, 2, 1, 0, 0, 0xfd, 0xe9];
const NEXT_HOP: &[u8] = &[0x40, 3, 4, 192, 0, 2, 1];
/// 198.51.100.0/24.
const PREFIX: &[u8] = &[24, 198, 51, 100];
/// 2001:db8::/32 with the next hop 2001:db8::1.
#[rustfmt::skip]
const REACH_V6: &[u8] = &[
    0x80, 14, 26, 0, 2, 1, 16, 0x20, 1, 0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0,
    32, 0x20, 1, 0x0d, 0xb8,
];

fn body(withdrawn: &[u8], attributes: &[&[u8]], announced: &[u8]) -> Vec<u8> {
    let length = |octets: usize| u16::try_from(octets).unwrap().to_be_bytes();
    let attributes = attributes.concat();
    let parts: [&[u8]; 5] =
        [&length(withdrawn.len()), withdrawn, &length(attributes.len()), &attributes, announced];
    parts.concat()
}

fn read(
    withdrawn: &[u8],
    attributes: &[&[u8]],
    announced: &[u8],
) -> Result<ReceivedUpdate, ErrorCode> {
    let body = body(withdrawn, attributes, announced);
    decode_update(&body, true).map_err(|error| error.notification.error_code)
}

fn nets(texts: &[&str]) -> Vec<IpNet> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

#[test]
fn prefixes_of_both_families_are_decoded() {
    let withdrawn = [&[0, 32, 192, 0, 2, 7], PREFIX].concat();
    let update = read(&withdrawn, &[REACH_V6, ORIGIN, AS_PATH, NEXT_HOP], &[9, 10, 0xff]).unwrap();
    assert_eq!(update.advertised, nets(&["10.128.0.0/9", "2001:db8::/32"]));
    assert_eq!(update.withdrawn, nets(&["0.0.0.0/0", "192.0.2.7/32", "198.51.100.0/24"]));
    assert_eq!((update.error, update.end_of_rib), (None, None));
}

#[test]
fn end_of_rib_is_an_update_without_any_routes() {
    let end_of = |attributes: &[&[u8]]| read(&[], attributes, &[]).unwrap().end_of_rib;
    assert_eq!(end_of(&[]), Some(Family::V4));
    assert_eq!(end_of(&[&[0x80, 15, 3, 0, 1, 1]]), Some(Family::V4));
    assert_eq!(end_of(&[&[0x90, 15, 0, 3, 0, 2, 1]]), Some(Family::V6));
    assert_eq!(end_of(&[&[0x80, 15, 3, 0, 2, 2]]), None, "multicast");
    assert_eq!(end_of(&[&[0x80, 15, 4, 0, 2, 1, 0]]), None, "withdraws ::/0");
    assert_eq!(end_of(&[&[0x80, 15, 3, 0, 2, 1], ORIGIN]), None);
}

#[test]
fn unparsable_update_closes_session() {
    let two = &[0x80, 15, 3, 0, 2, 1];
    for (update, cause) in [
        (read(&[], &[two, two], &[]), ErrorCode::MALFORMED_ATTRIBUTE_LIST),
        (read(&[33, 1, 1, 1, 1, 1], &[], &[]), ErrorCode::INVALID_NETWORK_FIELD),
        (read(&[24, 1, 1], &[], &[]), ErrorCode::INVALID_NETWORK_FIELD),
        (read(&[], &[ORIGIN, AS_PATH, NEXT_HOP], &[255]), ErrorCode::INVALID_NETWORK_FIELD),
        (read(&[], &[&[0x80, 15, 5, 0, 2, 1, 129, 0]], &[]), ErrorCode::OPTIONAL_ATTRIBUTE_ERROR),
        (read(&[], &[&[0x80, 14, 5, 0, 2, 1, 16, 0]], &[]), ErrorCode::OPTIONAL_ATTRIBUTE_ERROR),
        (read(&[], &[&[0x80, 14, 2, 0, 2]], &[]), ErrorCode::OPTIONAL_ATTRIBUTE_ERROR),
    ] {
        assert_eq!(update, Err(cause));
    }
    for contradiction in [&[0, 1, 0, 0][..], &[0, 0, 0, 1], &[0, 0, 0], &[0xff, 0xff, 0, 0]] {
        let refused = decode_update(contradiction, true).unwrap_err().notification;
        assert_eq!(refused.error_code, ErrorCode::MALFORMED_ATTRIBUTE_LIST);
    }
}

#[test]
fn malformed_attribute_is_ignored_or_withdraws_the_prefixes() {
    for (attribute, code, effect) in [
        (&[0x40, 1, 1, 3][..], 1, TreatAsWithdraw),
        (&[0x40, 1, 0], 1, TreatAsWithdraw),
        (&[0x80, 1, 1, 0], 1, TreatAsWithdraw),
        (&[0x40, 2, 2, 2, 0], 2, TreatAsWithdraw),
        (&[0x40, 2, 6, 5, 1, 0, 0, 0, 1], 2, TreatAsWithdraw),
        (&[0x40, 2, 4, 2, 1, 0, 1], 2, TreatAsWithdraw),
        (&[0x40, 3, 3, 1, 1, 1], 3, TreatAsWithdraw),
        (&[0x80, 4, 2, 0, 1], 4, TreatAsWithdraw),
        (&[0x40, 5, 1, 100], 5, TreatAsWithdraw),
        (&[0x40, 6, 1, 0], 6, DiscardAttribute),
        (&[0xc0, 7, 6, 0, 1, 1, 1, 1, 1], 7, DiscardAttribute),
        (&[0xc0, 8, 0], 8, TreatAsWithdraw),
        (&[0xc0, 8, 5, 0, 0, 0, 0, 0], 8, TreatAsWithdraw),
        (&[0x80, 9, 0], 9, TreatAsWithdraw),
        (&[0x80, 10, 0], 10, TreatAsWithdraw),
        (&[0xc0, 15, 3, 0, 2, 1], 15, TreatAsWithdraw),
        (&[0xc0, 16, 4, 0, 0, 0, 0], 16, TreatAsWithdraw),
        (&[0xc0, 17, 1, 2], 17, DiscardAttribute),
        (&[0xc0, 18, 1, 2], 18, DiscardAttribute),
        (&[0xc0, 32, 1, 2], 32, TreatAsWithdraw),
        (&[0x40, 200, 0], 200, TreatAsWithdraw),
        (&[0xc0, 8, 200, 1], 8, TreatAsWithdraw),
        (&[0xd0, 8, 0], 8, TreatAsWithdraw),
    ] {
        // Of several attributes with the same code, the first one counts.
        let all = [attribute, ORIGIN, AS_PATH, NEXT_HOP];
        let update = read(&[], &all, PREFIX).unwrap();
        let error = update.error.unwrap();
        assert_eq!((error.code, error.handling), (code, effect), "{attribute:?}: {error}");
        let (gone, told) = match effect {
            TreatAsWithdraw => (update.withdrawn, update.advertised),
            DiscardAttribute => (update.advertised, update.withdrawn),
        };
        assert_eq!((gone, told), (nets(&["198.51.100.0/24"]), vec![]), "{attribute:?}");
    }
}

#[test]
fn truncated_attribute_withdraws_the_prefixes() {
    for (cut, code) in [(&[0x40][..], 0), (&[0x40, 5], 5), (&[0x50, 5, 0], 5), (&[0x40, 5, 1], 5)] {
        let update = read(&[], &[ORIGIN, AS_PATH, NEXT_HOP, cut], PREFIX).unwrap();
        assert_eq!(update.error.unwrap().code, code);
        assert_eq!(update.withdrawn, nets(&["198.51.100.0/24"]));
    }
}

#[test]
fn unknown_optional_attribute_is_ignored() {
    for flags in [0x80, 0xc0, 0xe0] {
        let all = [&[flags, 200, 1, 7], ORIGIN, AS_PATH, NEXT_HOP];
        assert_eq!(read(&[], &all, PREFIX).unwrap().error, None);
    }
}

#[test]
fn advertised_prefixes_need_an_origin_a_path_and_a_next_hop() {
    for (attributes, announced, missing) in [
        (&[AS_PATH, NEXT_HOP][..], PREFIX, Some(1)),
        (&[ORIGIN, NEXT_HOP], PREFIX, Some(2)),
        (&[ORIGIN, AS_PATH], PREFIX, Some(3)),
        (&[REACH_V6, ORIGIN], &[], Some(2)),
        (&[REACH_V6, ORIGIN, AS_PATH], &[], None),
        (&[], &[], None),
    ] {
        let error = read(&[], attributes, announced).unwrap().error;
        assert_eq!(error.map(|error| error.code), missing);
    }
}

#[test]
fn worst_of_several_errors_is_reported() {
    let all = [&[0x40, 6, 1, 0], &[0x80, 4, 0][..], &[0xc0, 8, 0], ORIGIN, AS_PATH, NEXT_HOP];
    let error = read(&[], &all, PREFIX).unwrap().error.unwrap();
    assert_eq!(error.to_string(), "attribute 4 of an UPDATE has an invalid value");
}

#[test]
fn as_path_uses_negotiated_asn_length() {
    let body = body(&[], &[ORIGIN, &[0x40, 2, 4, 2, 1, 0xfd, 0xe9], NEXT_HOP], PREFIX);
    assert_eq!(decode_update(&body, false).unwrap().error, None);
    assert_eq!(decode_update(&body, true).unwrap().error.unwrap().code, 2);
}
