use super::*;
use proptest::prelude::*;

const fn number(number: u32) -> Discriminator {
    Discriminator(NonZeroU32::new(number).unwrap())
}

/// Sent by BIRD 2.0.12 after it had received a packet from us.
#[rustfmt::skip]
const INIT: [u8; PACKET_LENGTH] = [
    0x20, 0x80, 0x03, 0x18,
    0xb4, 0x90, 0x7f, 0x77,
    0x00, 0x00, 0x00, 0x2a,
    0x00, 0x0f, 0x42, 0x40,
    0x00, 0x00, 0xc3, 0x50,
    0x00, 0x00, 0x00, 0x00,
];

#[test]
fn packet_encoding_matches_rfc_5880() {
    let packet = BfdPacket {
        diagnostic: Diagnostic::NONE,
        state: BfdState::Init,
        poll_flag: PollFlag::Unset,
        demand: false,
        multiplier: 3,
        my_discriminator: number(0xb490_7f77),
        your_discriminator: Some(number(42)),
        desired_min_tx: Duration::from_secs(1),
        required_min_rx: Duration::from_millis(50),
    };
    assert_eq!(packet.encode(), INIT);
    assert_eq!(BfdPacket::decode(&INIT), Ok(packet));
}

#[test]
fn truncated_packet_or_wrong_length_is_rejected() {
    for octets in 0..PACKET_LENGTH {
        let said = if octets > 3 { 24 } else { 0 };
        let short = DecodeBfdError::Length { octets, length_field: said };
        assert_eq!(BfdPacket::decode(&INIT[..octets]), Err(short));
    }
    for said in [0, 23, 25] {
        let mut octets = INIT;
        octets[3] = said;
        assert_eq!(
            BfdPacket::decode(&octets),
            Err(DecodeBfdError::Length { octets: 24, length_field: said })
        );
    }
}

#[test]
fn invalid_packets_are_rejected_per_rfc_5880() {
    let changed = |place: usize, octet: u8| {
        let mut octets = INIT;
        octets[place] = octet;
        BfdPacket::decode(&octets).unwrap_err()
    };
    assert_eq!(changed(0, 0x40), DecodeBfdError::Version { version: 2 });
    assert_eq!(changed(1, 0x84), DecodeBfdError::Authenticated);
    assert_eq!(changed(1, 0x81), DecodeBfdError::InvalidFlags { bits: 0x81 });
    assert_eq!(changed(1, 0xb0), DecodeBfdError::InvalidFlags { bits: 0xb0 });
    assert_eq!(changed(2, 0), DecodeBfdError::Multiplier);
    assert_eq!(changed(11, 0), DecodeBfdError::Discriminator { offset: 8 });
    let mut no_discriminator = INIT;
    no_discriminator[4..8].fill(0);
    assert_eq!(
        BfdPacket::decode(&no_discriminator),
        Err(DecodeBfdError::Discriminator { offset: 4 })
    );
}

proptest! {
    #[test]
    fn decoded_packet_round_trips(mut octets in prop::array::uniform24(any::<u8>())) {
        octets[0] = VERSION << 5 | octets[0] & 0x1f;
        octets[3] = 24;
        if let Ok(packet) = BfdPacket::decode(&octets) {
            let written = packet.encode();
            prop_assert_eq!(BfdPacket::decode(&written), Ok(packet));
            // The echo interval and the C flag are ignored.
            prop_assert_eq!(&written[2..20], &octets[2..20]);
        }
    }

    #[test]
    fn random_bytes_cause_no_panic(octets in prop::collection::vec(any::<u8>(), 0..64)) {
        let _ = BfdPacket::decode(&octets);
    }
}
