use super::*;
use crate::bgp::open::Capability;
use crate::bgp::update::decode::ReceivedUpdate;
use crate::bgp::update::{attribute, decode};
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use std::time::Duration;
use types::bgp::AsNumber;
use types::bgp::community::Community;

const OURS: u32 = 65001;
const THEIRS: u32 = 65002;

fn negotiated(local: u32, peer: u32, capabilities: &[Capability]) -> Negotiated {
    Negotiated {
        local_as: AsNumber(local),
        peer_as: AsNumber(peer),
        hold_time: Duration::from_secs(90),
        families: [Family::V4, Family::V6].into(),
        capabilities: capabilities.iter().copied().collect(),
    }
}

fn external() -> Negotiated {
    negotiated(OURS, THEIRS, &[Capability::FourOctetAs])
}

fn local() -> LocalAddresses {
    LocalAddresses {
        v4: Some([192, 0, 2, 1].into()),
        v6: Some(v6("2001:db8::1")),
        link_local: None,
    }
}

fn v6(text: &str) -> Ipv6Addr {
    text.parse().unwrap()
}

fn net(text: &str) -> IpNet {
    text.parse().unwrap()
}

/// Encodes the UPDATE that advertises `prefix`, and returns its body.
fn announced(
    prefix: &str,
    attributes: &Attributes,
    negotiated: &Negotiated,
    local: &LocalAddresses,
) -> Result<Vec<u8>, NotAdvertisedReason> {
    let updates = encode_updates([(&net(prefix), Some(attributes))], negotiated, local);
    match (updates.messages.as_slice(), updates.not_advertised.as_slice()) {
        ([message], []) => Ok(message[HEADER_LENGTH..].to_vec()),
        (_, [(_, untold)]) => Err(*untold),
        _ => panic!("{updates:?}"),
    }
}

/// Returns the value of the attribute with this code in the result of [`announced`].
fn attribute(body: &[u8], code: u8) -> Option<Vec<u8>> {
    let length = usize::from(u16::from_be_bytes([body[2], body[3]]));
    let mut rest = &body[4..4 + length];
    std::iter::from_fn(|| attribute::PathAttribute::parse(&mut rest))
        .find(|attribute| attribute.code == code)
        .map(|attribute| attribute.value.to_vec())
}

fn read(message: &[u8]) -> ReceivedUpdate {
    decode::decode_update(&message[HEADER_LENGTH..], true).unwrap()
}

#[test]
fn ipv4_route_encoding_matches_rfc_4271() {
    let attributes = Attributes {
        med: Some(7),
        communities: [Community(0xfde9_0064), Community::NO_EXPORT].into(),
        ..Attributes::default()
    };
    #[rustfmt::skip]
    let golden = [
        0, 0,
        0, 38,
        0x40, 1, 1, 0,
        0x40, 2, 6, 2, 1, 0, 0, 0xfd, 0xe9,
        0x40, 3, 4, 192, 0, 2, 1,
        0x80, 4, 4, 0, 0, 0, 7,
        0xc0, 8, 8, 0xfd, 0xe9, 0, 0x64, 0xff, 0xff, 0xff, 0x01,
        32, 198, 51, 100, 7,
    ];
    assert_eq!(
        announced("198.51.100.7/32", &attributes, &external(), &local()),
        Ok(golden.to_vec())
    );
}

#[test]
fn ipv6_route_encoding_matches_rfc_4760() {
    let with_link = LocalAddresses { link_local: Some(v6("fe80::1")), ..local() };
    #[rustfmt::skip]
    let golden = [
        0, 0,
        0, 61,
        0x80, 14, 45, 0, 2, 1,
        32, 0x20, 1, 0x0d, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1,
        0xfe, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1,
        0,
        49, 0x20, 1, 0x0d, 0xb8, 0, 7, 0x80,
        0x40, 1, 1, 0,
        0x40, 2, 6, 2, 1, 0, 0, 0xfd, 0xe9,
    ];
    let attributes = Attributes::default();
    assert_eq!(
        announced("2001:db8:7:8000::/49", &attributes, &external(), &with_link),
        Ok(golden.to_vec())
    );
}

#[test]
fn withdrawal_and_end_of_rib_encoding_match_rfcs() {
    let (v4, v6) = (net("198.51.100.0/24"), net("2001:db8::/32"));
    let updates = encode_updates([(&v6, None), (&v4, None)], &external(), &local());
    let bodies: Vec<_> = updates.messages.iter().map(|message| &message[HEADER_LENGTH..]).collect();
    #[rustfmt::skip]
    let golden: [&[u8]; 2] = [
        &[0, 4, 24, 198, 51, 100, 0, 0],
        &[0, 0, 0, 11, 0x80, 15, 8, 0, 2, 1, 32, 0x20, 1, 0x0d, 0xb8],
    ];
    assert_eq!(bodies, golden);
    assert_eq!(end_of_rib(Family::V4)[HEADER_LENGTH..], [0, 0, 0, 0]);
    assert_eq!(end_of_rib(Family::V6)[HEADER_LENGTH..], [0, 0, 0, 6, 0x80, 15, 3, 0, 2, 1]);
}

#[test]
fn as_path_format_follows_peer_capabilities() {
    let attributes = Attributes { prepend: 1, ..Attributes::default() };
    let large = 4_200_000_001;
    let four = [Capability::FourOctetAs];
    let octets = [0xfa, 0x56, 0xea, 0x01];
    for (local_as, peer, capabilities, path, whole) in [
        (OURS, OURS, &four[..], vec![], None),
        (OURS, THEIRS, &four, [&[2, 2][..], &[0, 0, 0xfd, 0xe9].repeat(2)].concat(), None),
        (OURS, THEIRS, &[], [&[2, 2][..], &[0xfd, 0xe9].repeat(2)].concat(), None),
        (large, THEIRS, &four, [&[2, 2][..], &octets.repeat(2)].concat(), None),
        (
            large,
            THEIRS,
            &[],
            vec![2, 2, 0x5b, 0xa0, 0x5b, 0xa0],
            Some([&[2, 2][..], &octets.repeat(2)].concat()),
        ),
    ] {
        let negotiated = negotiated(local_as, peer, capabilities);
        let body = announced("198.51.100.7/32", &attributes, &negotiated, &local()).unwrap();
        assert_eq!((attribute(&body, 2), attribute(&body, 17)), (Some(path), whole));
    }
}

#[test]
fn long_as_path_is_split_into_two_segments() {
    let attributes = Attributes { prepend: 255, ..Attributes::default() };
    let negotiated = negotiated(OURS, THEIRS, &[]);
    let body = announced("198.51.100.7/32", &attributes, &negotiated, &local()).unwrap();
    let expected = [&[2, 255][..], &[0xfd, 0xe9].repeat(255), &[2, 1, 0xfd, 0xe9]].concat();
    assert_eq!(attribute(&body, 2), Some(expected));
}

#[test]
fn local_preference_is_sent_only_in_ibgp() {
    let asked = Attributes { local_preference: Some(7), ..Attributes::default() };
    let preference = |attributes: &Attributes, peer| {
        let negotiated = negotiated(OURS, peer, &[Capability::FourOctetAs]);
        attribute(&announced("198.51.100.7/32", attributes, &negotiated, &local()).unwrap(), 5)
    };
    assert_eq!(preference(&asked, OURS), Some(vec![0, 0, 0, 7]));
    assert_eq!(preference(&Attributes::default(), OURS), Some(vec![0, 0, 0, 100]));
    assert_eq!(preference(&asked, THEIRS), None);
}

#[test]
fn next_hop_is_chosen_by_peer_support() {
    let (plain, extended) = (external(), negotiated(OURS, THEIRS, &[Capability::ExtendedNextHop]));
    let by = |next_hop: &str| Attributes {
        next_hop: Some(next_hop.parse().unwrap()),
        ..Attributes::default()
    };
    let ours = Attributes::default();
    let unnumbered =
        LocalAddresses { link_local: Some(v6("fe80::1")), ..LocalAddresses::default() };
    let only_v6 = LocalAddresses { v4: None, ..local() };
    let (v4, v6_net) = ("198.51.100.7/32", "2001:db8::7/128");
    let octets = |text: &str| v6(text).octets().to_vec();
    for (prefix, attributes, negotiated, local, next_hop) in [
        (v4, &ours, &extended, &local(), Ok(vec![192, 0, 2, 1])),
        (v4, &by("192.0.2.9"), &plain, &unnumbered, Ok(vec![192, 0, 2, 9])),
        (v4, &ours, &extended, &only_v6, Ok(octets("2001:db8::1"))),
        (v4, &ours, &extended, &unnumbered, Ok(octets("fe80::1"))),
        (v4, &by("2001:db8::9"), &extended, &local(), Ok(octets("2001:db8::9"))),
        (v4, &ours, &plain, &only_v6, Err(NotAdvertisedReason::NextHop)),
        (v4, &by("2001:db8::9"), &plain, &local(), Err(NotAdvertisedReason::NextHop)),
        (v6_net, &ours, &plain, &unnumbered, Ok(octets("fe80::1"))),
        (v6_net, &by("2001:db8::9"), &plain, &local(), Ok(octets("2001:db8::9"))),
        (v6_net, &by("192.0.2.9"), &extended, &local(), Err(NotAdvertisedReason::NextHop)),
        (v6_net, &ours, &plain, &LocalAddresses::default(), Err(NotAdvertisedReason::NextHop)),
    ] {
        let written = announced(prefix, attributes, negotiated, local).map(|body| {
            let reach =
                attribute(&body, 14).map(|reach| reach[4..4 + usize::from(reach[3])].to_vec());
            reach.or_else(|| attribute(&body, 3)).unwrap()
        });
        assert_eq!(written, next_hop, "{prefix} {attributes:?} {local:?}");
    }
}

#[test]
fn unadvertisable_route_is_withdrawn() {
    let communities = (0..1020).map(Community).collect();
    let endless = Attributes { communities, ..Attributes::default() };
    let attributes = Attributes::default();
    let (known, narrow) = (net("198.51.100.7/32"), net("198.51.100.8/32"));
    let changes = [(&known, Some(&endless)), (&narrow, Some(&attributes))];
    let updates = encode_updates(changes, &external(), &local());
    assert_eq!(updates.not_advertised, [(known, NotAdvertisedReason::TooLong)]);
    let [first, second] = updates.messages.as_slice() else { panic!("{updates:?}") };
    assert_eq!((read(first).advertised, read(second).withdrawn), (vec![narrow], vec![known]));
}

#[test]
fn routes_of_unnegotiated_family_are_not_sent() {
    let only_v4 = Negotiated { families: [Family::V4].into(), ..external() };
    let (one, other, attributes) =
        (net("2001:db8::/32"), net("2001:db9::/32"), Attributes::default());
    let updates = encode_updates([(&one, Some(&attributes)), (&other, None)], &only_v4, &local());
    assert_eq!(
        updates,
        EncodedUpdates {
            messages: vec![],
            not_advertised: vec![(one, NotAdvertisedReason::Family)]
        }
    );
}

/// Returns `count` host routes, with two different sets of attributes in turn.
fn hosts(family: Family, count: u32) -> BTreeMap<IpNet, Attributes> {
    let kinds = [Some(1), Some(2)].map(|med| Attributes { med, ..Attributes::default() });
    let host = |number: u32| match family {
        Family::V4 => IpNet::from(IpAddr::from((0x0a00_0000 + number).to_be_bytes())),
        Family::V6 => IpNet::from(IpAddr::V6((u128::from(number) << 64 | 1).into())),
    };
    (0..count)
        .zip(kinds.iter().cycle())
        .map(|(number, attributes)| (host(number), attributes.clone()))
        .collect()
}

#[test]
fn messages_are_filled_up_to_4096_octets() {
    let with_link = LocalAddresses { link_local: Some(v6("fe80::1")), ..local() };
    for (family, at_least) in [(Family::V4, 700), (Family::V6, 200)] {
        let routes = hosts(family, 10_000);
        let all: Vec<_> =
            routes.iter().map(|(prefix, attributes)| (prefix, Some(attributes))).collect();
        let attributes = encode_updates(all.iter().copied(), &external(), &with_link).messages;
        let gone = all.iter().map(|(prefix, _)| (*prefix, None));
        let gone = encode_updates(gone, &external(), &with_link).messages;
        assert!(attributes.iter().chain(&gone).all(|message| message.len() <= 4096));
        let announced: Vec<_> =
            attributes.iter().map(|message| read(message).advertised.len()).collect();
        let withdrawn: Vec<_> = gone.iter().map(|message| read(message).withdrawn.len()).collect();
        assert_eq!(announced.iter().sum::<usize>(), 10_000);
        assert_eq!(withdrawn.iter().sum::<usize>(), 10_000);
        // The last message of each set of attributes may be shorter.
        let partly = |counts: &[usize]| counts.iter().filter(|count| **count < at_least).count();
        assert!(partly(&announced) <= 2, "{announced:?}");
        assert!(partly(&withdrawn) <= 1, "{withdrawn:?}");
    }
}
