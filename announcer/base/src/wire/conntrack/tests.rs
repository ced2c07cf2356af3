use super::*;
use crate::wire::netlink::recording::parse_recording;
use proptest::prelude::*;

fn recorded_dump() -> Vec<u8> {
    parse_recording(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/testdata/conntrack_list.hex"
    )))
}

fn entry() -> ConntrackEntry {
    match ConntrackMessages::new(&recorded_dump()).next() {
        Some(Ok((_, ConntrackMessage::Entry(connection)))) => connection,
        other => panic!("no entry: {other:?}"),
    }
}

#[test]
#[cfg(target_endian = "little")]
fn recorded_dump_is_decoded() {
    let octets = recorded_dump();
    let reports: Vec<_> = ConntrackMessages::new(&octets).collect();
    let addresses = ["192.0.2.9", "192.0.2.7", "10.0.0.5", "192.0.2.9"];
    assert_eq!(entry().addresses.map(|ip| ip.to_string()), addresses);
    let sequence = 0x6b01_c864;
    let expected =
        [Ok((sequence, ConntrackMessage::Entry(entry()))), Ok((sequence, ConntrackMessage::End))];
    assert_eq!(reports, expected);
}

#[test]
#[cfg(target_endian = "little")]
fn delete_request_has_recorded_tuple_and_id() {
    let ours = delete_requests(&[entry()], 7);
    let theirs = parse_recording(include_str!(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/testdata/conntrack_delete.hex"
    )));
    // Type, family and the first tuple are the same as in conntrack's request; length, flags and sequence number
    // differ.
    let tuple_ends = 20 + 0x34;
    assert_eq!(ours[4..6], theirs[4..6]);
    assert_eq!(ours[16..tuple_ends], theirs[16..tuple_ends]);
    assert_eq!(ours[tuple_ends..], [0x08, 0, 0x0c, 0, 0x8d, 0x44, 0x8d, 0xc5]);
    assert_eq!(ours[..4], u32::try_from(ours.len()).unwrap().to_le_bytes());
}

#[test]
#[cfg(target_endian = "little")]
fn zone_is_decoded() {
    assert!(!entry().has_zone);
    let zone = Attributes::default().bytes(CTA_ZONE, &65_520_u16.to_be_bytes());
    // The recorded entry, without its netlink header.
    let mut body = recorded_dump()[16..240].to_vec();
    body.extend_from_slice(zone.as_bytes());
    assert!(parse_entry(&body).unwrap().has_zone);
}

#[test]
fn only_last_delete_request_asks_for_ack() {
    let octets = delete_requests(&[entry(), entry(), entry()], u32::MAX);
    let one = octets.len() / 3;
    let flags = |place: usize| u16::from_ne_bytes([octets[place + 6], octets[place + 7]]);
    let sequence = |place: usize| octets[place + 8..place + 12].to_vec();
    assert_eq!([0, one, 2 * one].map(flags), [0x1, 0x1, 0x5]);
    let numbers = [u32::MAX, 0, 1].map(|number| number.to_ne_bytes().to_vec());
    assert_eq!([0, one, 2 * one].map(sequence), numbers);
}

#[test]
fn errors_and_acknowledgements_are_distinguished() {
    let error = |errno: i32| encode_message(NLMSG_ERROR, 0, 5, &errno.to_ne_bytes(), &[0; 16]);
    let both = [error(0), error(-2)].concat();
    let reports: Vec<_> = ConntrackMessages::new(&both).collect();
    assert_eq!(
        reports,
        [Ok((5, ConntrackMessage::Ack)), Ok((5, ConntrackMessage::Error { errno: 2 }))]
    );
}

#[test]
#[cfg(target_endian = "little")]
fn truncated_entry_is_rejected_and_ends_decoding() {
    let octets = recorded_dump();
    for length in 1..240 {
        let reports: Vec<_> = ConntrackMessages::new(&octets[..length]).collect();
        assert_eq!(reports, [Err(DecodeConntrackError { offset: 0 })], "{length}");
    }
}

proptest! {
    #[test]
    fn random_bytes_cause_no_panic(octets in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = ConntrackMessages::new(&octets).count();
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn corrupt_entry_causes_no_panic(place in 0..240_usize, value in any::<u8>()) {
        let mut octets = recorded_dump();
        octets[place] = value;
        let _ = ConntrackMessages::new(&octets).count();
    }
}
