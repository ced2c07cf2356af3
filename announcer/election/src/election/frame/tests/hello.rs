use crate::election::frame::*;
use crate::model::hello::{
    BootId, CandidateGroups, Epoch, GroupId, Hello, HelloKind, ReportedState, STATEMENTS_PER_HELLO,
    Sender, SenderId, Statement,
};
use proptest::prelude::*;
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName};

/// Encoded by another program than the one under test, in the order of the figure.
#[rustfmt::skip]
const GOLDEN: [u8; 212] = [
    b'k', b'u', b'b', b'e', b'-', b'v', b'i', b'p', 1, 2, 2, 1,
    0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, 0x88, 0, 0, 0, 0, 0, 0, 0, 7,
    0, 0, 0, 50, 0, 0, 0, 3,
    0, 0, 0, 0, 0, 0, 0, 0xa1, 0, 0, 0, 0, 0, 0, 0, 0,
    2, 3, 2, 1, 5, 25, b'n', b'1', b's', b'v', b'c',
    0x02, 0, 0, 0, 0, 0x0a, 0x02, 0, 0, 0, 0, 0x0b,
    0, 0, 0, 0, 0, 0, 0, 0xb1,
    0, 0, 0, 0, 0, 0, 0, 0xa1, 0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 0, 1,
    0, 0, 0, 0, 0, 0, 0, 0xa2, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0, 0, 0, 0, 0, 0, 2,
    0, 0, 0, 0, 0, 0, 0, 0xa3, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0xb2, 3,
    0, 0, 0, 0, 0, 0, 0, 0xa4, 0, 0, 0, 0, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0, 4,
    0, 0, 0, 0, 0, 0, 0, 0xa5, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 5,
    0, 0, 0x0b, 0xb8,
];

/// Signature of [`GOLDEN`] with the flag S set and the key 0123456789abcdef; also computed by another program.
#[rustfmt::skip]
const TAG: [u8; 32] = [
    0xdc, 0xd0, 0xbd, 0x32, 0xc1, 0x90, 0xf8, 0xfe, 0xe5, 0xdf, 0x03, 0x4c, 0x27, 0xe4, 0x68, 0x59,
    0x90, 0x4c, 0xdf, 0xe9, 0x6c, 0x66, 0x76, 0xec, 0xa8, 0x3c, 0x7c, 0xdb, 0x0d, 0x7a, 0x27, 0x6c,
];

const VERSION_OFFSET: usize = 8;
const FLAGS_OFFSET: usize = 9;
const STATEMENTS_OFFSET: usize = 83;

fn statement(claim: u64, epoch: u64, says: ReportedState) -> Statement {
    Statement { group: GroupId(claim), epoch: Epoch(epoch), state: says }
}

fn hello() -> Hello {
    Hello {
        sender: Sender { node: NodeName("n1".to_owned()), instance: "svc".to_owned() },
        process_start: BootId(0x1122_3344_5566_7788),
        sequence: 7,
        interval: Duration::from_millis(50),
        health: NodeHealthByRole::services(NodeHealth::FAILING),
        candidate_groups: CandidateGroups { services: Some(GroupId(0xa1)), control_plane: None },
        kind: HelloKind::Solicit,
        macs: vec![MacAddress::new([2, 0, 0, 0, 0, 0x0a]), MacAddress::new([2, 0, 0, 0, 0, 0x0b])],
        recent_senders: vec![SenderId(0xb1)],
        owned_count: 3,
        statements: vec![
            statement(0xa1, 5, ReportedState::Acquiring),
            statement(0xa2, 6, ReportedState::Owned),
            statement(0xa3, 7, ReportedState::HandingOver(SenderId(0xb2))),
            statement(0xa4, 8, ReportedState::Released),
            statement(0xa5, 9, ReportedState::NotOwned),
        ],
        forwarding: None,
        answer_time: Duration::from_secs(3),
        candidacies: Vec::new(),
        fence_yields: false,
    }
}

fn key(text: &str) -> HelloKey {
    HelloKey::new(text.as_bytes()).unwrap()
}

/// Returns [`GOLDEN`] with one byte changed.
fn with(offset: usize, octet: u8) -> Vec<u8> {
    let mut octets = GOLDEN.to_vec();
    octets[offset] = octet;
    octets
}

#[test]
fn encoding_matches_the_figure() {
    assert_eq!(encode(&hello(), None).unwrap(), GOLDEN);
    assert_eq!(decode(&GOLDEN, None), Ok(hello()));
}

#[test]
fn signed_hello_ends_in_its_hmac() {
    let signed = encode(&hello(), Some(&key("0123456789abcdef"))).unwrap();
    assert_eq!(signed, [&with(FLAGS_OFFSET, EGRESS_FLAG | SIGNED_FLAG)[..], &TAG].concat());
    assert_eq!(decode(&signed, Some(&key("0123456789abcdef"))), Ok(hello()));
}

#[test]
fn key_admits_only_hellos_signed_with_it() {
    let (ours, other) = (key("0123456789abcdef"), key("0123456789abcdeg"));
    assert_eq!(decode(&GOLDEN, Some(&ours)), Err(DecodeHelloError::Unsigned));
    let foreign = encode(&hello(), Some(&other)).unwrap();
    assert_eq!(decode(&foreign, Some(&ours)), Err(DecodeHelloError::Signature));
    assert_eq!(decode(&foreign, None), Ok(hello()), "without a key nothing is checked");
}

#[test]
fn any_flipped_bit_of_a_signed_hello_is_noticed() {
    let ours = key("0123456789abcdef");
    let signed = encode(&hello(), Some(&ours)).unwrap();
    for bit in 0..signed.len() * 8 {
        let mut flipped = signed.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(decode(&flipped, Some(&ours)).is_err(), "bit {bit}");
    }
}

#[test]
fn every_truncation_is_refused_at_its_end() {
    for length in 0..GOLDEN.len() {
        let refused = decode(&GOLDEN[..length], None);
        let Err(DecodeHelloError::Short { offset, .. }) = refused else {
            panic!("{length}: {refused:?}");
        };
        assert_eq!(offset, length);
    }
}

#[test]
fn signed_hello_shorter_than_a_signature_is_refused() {
    let mut short = with(FLAGS_OFFSET, EGRESS_FLAG | SIGNED_FLAG);
    short.truncate(20);
    let refused = decode(&short, Some(&key("0123456789abcdef")));
    assert_eq!(refused, Err(DecodeHelloError::Short { part: "signature", offset: 20 }));
}

#[test]
fn other_payloads_are_refused() {
    assert_eq!(decode(&with(0, b'K'), None), Err(DecodeHelloError::Magic));
    assert_eq!(decode(&with(VERSION_OFFSET, 0), None), Err(DecodeHelloError::Version));
}

#[test]
fn counts_beyond_their_limits_are_refused_with_their_offset() {
    for (offset, found) in [(52, 254), (53, 64), (54, 17), (55, 65), (57, 24)] {
        let refused = decode(&with(offset, found), None);
        let Err(DecodeHelloError::Count { offset: at, found: decoded_interval, .. }) = refused
        else {
            panic!("{offset}: {refused:?}");
        };
        assert_eq!((at, decoded_interval), (offset, found));
    }
}

#[test]
fn empty_and_unprintable_names_are_refused() {
    for octet in [b' ', b'\n', 0x1b, 0x80, 0] {
        let refused = decode(&with(58, octet), None);
        assert_eq!(refused, Err(DecodeHelloError::Name { part: "node", offset: 58 }));
        let refused = decode(&with(60, octet), None);
        assert_eq!(refused, Err(DecodeHelloError::Name { part: "instance", offset: 60 }));
    }
    let nameless = decode(&with(52, 0), None);
    assert_eq!(nameless, Err(DecodeHelloError::Name { part: "node", offset: 58 }));
}

#[test]
fn empty_unprintable_and_long_names_are_not_encoded() {
    for name in [String::new(), "n 1".to_owned(), "nö".to_owned(), "n".repeat(254)] {
        let mut hello = hello();
        hello.sender.node = NodeName(name.clone());
        let refused = encode(&hello, None).unwrap_err();
        assert_eq!(check_sender(&hello.sender), Err(refused.clone()));
        assert_eq!((refused.part, refused.name), ("node", name));
    }
}

#[test]
fn data_of_later_versions_is_ignored() {
    let mut later = with(VERSION_OFFSET, 9);
    later.extend([0xee; 40]);
    assert_eq!(decode(&later, None), Ok(hello()));
    let (statements, answer_time) = GOLDEN[STATEMENTS_OFFSET..].split_at(5 * 25);
    let longer_statements: Vec<u8> =
        statements.chunks(25).flat_map(|one| [one, &[0xee; 7]].concat()).collect();
    let mut later = [&with(57, 32)[..STATEMENTS_OFFSET], &longer_statements, answer_time].concat();
    later.extend([0xee; 3]);
    assert_eq!(decode(&later, None), Ok(hello()));
}

#[test]
fn forwarding_field_is_last_and_ignored_if_truncated() {
    use crate::model::forwarding_advert::{ForwardingAdvert, NodeAddresses, VipBuckets};
    let advert = ForwardingAdvert {
        addresses: NodeAddresses { v4: Some([192, 0, 2, 1].into()), v6: None },
        former: VipBuckets(1),
        serving: VipBuckets::ALL,
        connections: 7,
        counted_ago: Duration::from_millis(2),
        received_v4_ago: Duration::from_millis(3),
        received_v6_ago: Duration::from_millis(65_535),
    };
    let with_advert = Hello { forwarding: Some(Box::new(advert)), ..hello() };
    let octets = encode(&with_advert, None).unwrap();
    let numbers = [0, 0, 0, 7, 0, 2, 0, 3, 255, 255];
    let field = [&[1, 62, 192, 0, 2, 1][..], &[0; 31], &[1], &[255; 16], &numbers].concat();
    assert_eq!(octets, [&GOLDEN[..], &field].concat());
    assert_eq!(decode(&octets, None), Ok(with_advert));
    for length in GOLDEN.len()..octets.len() {
        assert_eq!(decode(&octets[..length], None), Ok(hello()));
    }
}

#[test]
fn statements_and_kinds_of_later_versions_are_ignored() {
    let mut expected = hello();
    expected.statements.remove(1);
    for unknown in [0, 6, 255] {
        assert_eq!(decode(&with(STATEMENTS_OFFSET + 49, unknown), None), Ok(expected.clone()));
    }
    assert_eq!(decode(&with(11, 3), None).unwrap().kind, HelloKind::Regular);
}

#[test]
fn nonzero_interval_stays_nonzero() {
    let decoded_interval = |interval| {
        decode(&encode(&Hello { interval, ..hello() }, None).unwrap(), None).unwrap().interval
    };
    assert_eq!(decoded_interval(Duration::from_nanos(1)), Duration::from_millis(1));
    assert_eq!(decoded_interval(Duration::from_micros(10_500)), Duration::from_millis(11));
    assert_eq!(decoded_interval(Duration::ZERO), Duration::ZERO);
    assert_eq!(decoded_interval(Duration::MAX), Duration::from_millis(u32::MAX.into()));
}

#[test]
fn candidacies_of_a_peer_survive_encoding() {
    let candidacy = |number: u8| crate::model::hello::Candidacy {
        group: GroupId(number.into()),
        health: NodeHealth(number % 4),
        is_preferred: number.is_multiple_of(3),
    };
    let candidacies = (1..=16).map(candidacy).collect();
    let sent = Hello { candidacies, ..hello() };
    assert_eq!(decode(&encode(&sent, None).unwrap(), None).unwrap(), sent);
}

/// Encodes and decodes a hello with as many elements as fit.
fn encode_and_decode_full_hello(node: usize, instance: usize, macs: usize) -> (usize, Hello) {
    let sender = Sender { node: NodeName("n".repeat(node)), instance: "i".repeat(instance) };
    let full_hello = Hello {
        sender,
        macs: vec![MacAddress::BROADCAST; macs],
        recent_senders: vec![SenderId(1); 100],
        statements: vec![statement(1, 1, ReportedState::HandingOver(SenderId(1))); 100],
        forwarding: None,
        ..hello()
    };
    let ours = key("0123456789abcdef");
    let octets = encode(&full_hello, Some(&ours)).unwrap();
    (octets.len(), decode(&octets, Some(&ours)).unwrap())
}

#[test]
fn all_statements_fit_beside_the_longest_names_and_lists() {
    for (node, instance, macs, heard) in [(2, 3, 1, 61), (63, 3, 1, 54), (253, 63, 16, 11)] {
        let (length, read) = encode_and_decode_full_hello(node, instance, macs);
        assert!(length <= MAX_HELLO_LENGTH, "{length} octets");
        assert!(
            heard == MAX_MEMBERS || length + 8 > MAX_HELLO_LENGTH,
            "there is room for one more"
        );
        assert_eq!((read.macs.len(), read.recent_senders.len()), (macs, heard));
        assert_eq!(read.statements.len(), STATEMENTS_PER_HELLO);
    }
    assert_eq!(encode_and_decode_full_hello(2, 3, 17).1.macs.len(), MAX_MACS);
}

#[test]
fn boot_id_is_at_its_offset() {
    let at = usize::from(BOOT_ID_OFFSET);
    assert_eq!(GOLDEN[at..at + 8], hello().process_start.0.to_be_bytes());
}

fn any_statement() -> impl Strategy<Value = Statement> {
    (any::<[u64; 3]>(), 0..5).prop_map(|([claim, epoch, successor], says)| {
        let says = match says {
            0 => ReportedState::Acquiring,
            1 => ReportedState::Owned,
            2 => ReportedState::HandingOver(SenderId(successor)),
            3 => ReportedState::Released,
            _ => ReportedState::NotOwned,
        };
        statement(claim, epoch, says)
    })
}

fn any_hello() -> impl Strategy<Value = Hello> {
    let lists = (
        prop::collection::vec(any::<[u8; 6]>(), 0..=16),
        prop::collection::vec(any::<u64>(), 0..=11),
        prop::collection::vec(any_statement(), 0..=STATEMENTS_PER_HELLO),
    );
    const KINDS: [HelloKind; 3] = [HelloKind::Regular, HelloKind::Solicit, HelloKind::Goodbye];
    let numbers =
        (any::<[u64; 4]>(), any::<[u32; 3]>(), any::<u8>(), prop::sample::select(&KINDS[..]));
    ("[!-~]{1,253}", "[!-~]{1,63}", numbers, lists).prop_map(
        |(
            node,
            instance,
            ([boot, sequence, services, control_plane], [interval, owned, answers], standing, wish),
            lists,
        )| {
            let (macs, heard, statements) = lists;
            let claim = |number| Some(GroupId(number)).filter(|claim| claim.0 != 0);
            Hello {
                sender: Sender { node: NodeName(node), instance },
                process_start: BootId(boot),
                sequence,
                interval: Duration::from_millis(interval.into()),
                health: NodeHealthByRole {
                    services: NodeHealth(standing & 0x0f),
                    control_plane: NodeHealth(standing >> 4),
                    ..NodeHealthByRole::default()
                },
                candidate_groups: CandidateGroups {
                    services: claim(services),
                    control_plane: claim(control_plane),
                },
                kind: wish,
                macs: macs.into_iter().map(MacAddress::new).collect(),
                recent_senders: heard.into_iter().map(SenderId).collect(),
                owned_count: owned,
                statements,
                forwarding: None,
                answer_time: Duration::from_millis(answers.into()),
                candidacies: Vec::new(),
                fence_yields: false,
            }
        },
    )
}

proptest! {
    #[test]
    fn hello_round_trips_signed_and_unsigned(hello in any_hello(), signs in any::<bool>()) {
        let key = signs.then(|| key("0123456789abcdef"));
        let octets = encode(&hello, key.as_ref()).unwrap();
        prop_assert!(octets.len() <= MAX_HELLO_LENGTH);
        prop_assert_eq!(decode(&octets, key.as_ref()), Ok(hello));
    }

    #[test]
    fn hello_decoder_takes_any_octets(octets in prop::collection::vec(any::<u8>(), 0..1_500)) {
        let _ = decode(&octets, None);
        let after_the_magic = [&MAGIC[..], &octets].concat();
        let _ = decode(&after_the_magic, None);
        prop_assert!(decode(&after_the_magic, Some(&key("0123456789abcdef"))).is_err());
    }

    #[test]
    fn hello_decoder_takes_any_change_of_a_hello(
        hello in any_hello(), changes in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..8),
    ) {
        let mut octets = encode(&hello, None).unwrap();
        for (at, octet) in changes {
            let at = at.index(octets.len());
            octets[at] = octet;
        }
        let _ = decode(&octets, None);
    }
}

#[test]
fn access_is_in_flags_that_older_versions_leave_at_zero() {
    use types::kubernetes::Access::{Confirmed, Lost, Unsure};
    for (flags, services, control_plane) in
        [(0x00, Unsure, Unsure), (0x90, Confirmed, Lost), (0x60, Lost, Confirmed)]
    {
        let mut expected = hello();
        expected.health.services_access = services;
        expected.health.control_plane_access = control_plane;
        assert_eq!(access_flags(expected.health), flags);
        assert_eq!(decode(&with(FLAGS_OFFSET, flags), None), Ok(expected));
    }
}

#[test]
fn lack_of_only_bgp_is_a_flag() {
    let mut expected = hello();
    expected.health.lacks_only_bgp = true;
    assert_eq!(access_flags(expected.health), 0x08);
    assert_eq!(decode(&with(FLAGS_OFFSET, 0x08), None), Ok(expected));
}
