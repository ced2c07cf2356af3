//! Comparison with another decoder.

use super::{attributes, local, prefix};
use crate::bgp::message::HEADER_LENGTH;
use crate::bgp::message::tests::negotiated;
use crate::bgp::message::tests::routers::{BIRD, FRR, GOBGP};
use crate::bgp::open::Capability;
use crate::bgp::routes::family_of;
use crate::bgp::update::decode;
use crate::bgp::update::encode::encode_updates;
use crate::wire::netlink::recording::parse_recording;
use bgpkit_parser::models::{
    AsnLength, AttributeValue, BgpMessage, BgpUpdateMessage, Community as TheirCommunity,
    ExtendedCommunity as TheirExtendedCommunity, NetworkPrefix, NextHopAddress, Nlri, Origin, Safi,
};
use bgpkit_parser::parser::bgp::parse_bgp_message;
use ipnet::IpNet;
use proptest::collection::btree_map;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;
use types::bgp::Attributes;
use types::bgp::community::{Community, ExtendedCommunity, LargeCommunity};

fn parse(message: &[u8], length: AsnLength) -> Option<BgpMessage> {
    parse_bgp_message(&mut message.to_vec().into(), false, &length).ok()
}

/// Their prefixes keep the bits behind the prefix length.
fn nets(prefixes: Vec<NetworkPrefix>) -> impl Iterator<Item = IpNet> {
    prefixes.into_iter().map(|network| network.prefix.trunc())
}

/// Returns prefixes, attributes and AS path as the other decoder reads them in an UPDATE that advertises routes.
fn announced(update: BgpUpdateMessage) -> (Vec<IpNet>, Attributes, Vec<u32>) {
    assert_eq!(update.attributes.validation_warnings(), []);
    let mut prefixes: Vec<IpNet> = nets(update.announced_prefixes).collect();
    let (mut advertised, mut path, mut whole_path) = (Attributes::default(), None, None);
    for value in update.attributes.into_attributes_iter().map(|attribute| attribute.value) {
        match value {
            AttributeValue::Origin(origin) => assert_eq!(origin, Origin::IGP),
            AttributeValue::AsPath(read) => path = Some(read.to_u32_vec_opt(false)),
            AttributeValue::As4Path(read) => whole_path = Some(read.to_u32_vec_opt(false)),
            AttributeValue::NextHop(address) => advertised.next_hop = Some(address),
            AttributeValue::MultiExitDiscriminator(med) => advertised.med = Some(med),
            AttributeValue::LocalPreference(preference) => {
                advertised.local_preference = Some(preference)
            }
            AttributeValue::Communities(all) => {
                advertised.communities = all.iter().map(community).collect()
            }
            AttributeValue::ExtendedCommunities(all) => {
                advertised.extended_communities = all.iter().map(extended_community).collect();
            }
            AttributeValue::LargeCommunities(all) => {
                let large =
                    |[first, second]: [u32; 2], global| LargeCommunity([global, first, second]);
                advertised.large_communities = all
                    .iter()
                    .map(|community| large(community.local_data, community.global_admin))
                    .collect();
            }
            AttributeValue::MpReachNlri(Nlri { next_hop, prefixes: more, .. }) => {
                prefixes.extend(nets(more));
                let Some(NextHopAddress::Ipv6LinkLocal(global, _)) = next_hop else {
                    panic!("{next_hop:?}");
                };
                advertised.next_hop = Some(global.into());
            }
            other => panic!("{other:?}"),
        }
    }
    (prefixes, advertised, whole_path.or(path).flatten().unwrap_or_default())
}

fn community(theirs: &TheirCommunity) -> Community {
    match theirs {
        TheirCommunity::NoExport => Community::NO_EXPORT,
        TheirCommunity::NoAdvertise => Community::NO_ADVERTISE,
        TheirCommunity::NoExportSubConfed => Community(0xffff_ff03),
        TheirCommunity::Custom(global, local) => {
            Community(u32::from(*global) << 16 | u32::from(*local))
        }
    }
}

fn extended_community(theirs: &TheirExtendedCommunity) -> ExtendedCommunity {
    let text = match theirs {
        TheirExtendedCommunity::TransitiveTwoOctetAs(target) => {
            format!("rt:{}:{}", target.global_admin, u32::from_be_bytes(target.local_admin))
        }
        TheirExtendedCommunity::TransitiveFourOctetAs(target) => {
            format!("rt:{}:{}", target.global_admin, u16::from_be_bytes(target.local_admin))
        }
        other => panic!("{other:?}"),
    };
    text.parse().unwrap()
}

proptest! {
    #[test]
    fn reference_decoder_reads_encoded_routes(
        routes in btree_map(prefix(), attributes(), 0..20),
        targets in prop::collection::btree_set(any::<(u16, u32)>(), 0..3),
        local_as in prop_oneof![Just(65001_u32), Just(4_200_000_001)],
        internal in any::<bool>(),
        capabilities in prop_oneof![Just(vec![]), Just(vec![Capability::FourOctetAs])],
    ) {
        let targets: Vec<ExtendedCommunity> =
            targets.iter().map(|(global, local)| format!("rt:{global}:{local}").parse().unwrap()).collect();
        let with_targets = |advertised: Attributes| Attributes { extended_communities: targets.iter().copied().collect(), ..advertised };
        let routes: BTreeMap<_, _> = routes.into_iter().map(|(prefix, advertised)| (prefix, with_targets(advertised))).collect();
        let length = if capabilities.is_empty() { AsnLength::Bits16 } else { AsnLength::Bits32 };
        let peer = if internal { local_as } else { 65002 };
        let negotiated = negotiated(local_as, peer, &capabilities);
        let changes = routes.iter().map(|(prefix, advertised)| (prefix, Some(advertised)));
        let mut read = BTreeMap::new();
        for message in encode_updates(changes, &negotiated, &local()).messages {
            let Some(BgpMessage::Update(update)) = parse(&message, length) else { panic!("{message:?}") };
            let (prefixes, advertised, path) = announced(update);
            prop_assert!(path.iter().all(|system| *system == local_as));
            let prepend = path.len().saturating_sub(1).try_into().unwrap();
            read.extend(prefixes.into_iter().map(|prefix| (prefix, Attributes { prepend, ..advertised.clone() })));
        }
        let expected = |(prefix, advertised): (IpNet, Attributes)| {
            let next_hop: Option<IpAddr> = match family_of(&prefix) {
                Family::V4 => local().v4.map(IpAddr::from),
                Family::V6 => local().v6.map(IpAddr::from),
            };
            let local_preference = internal.then(|| advertised.local_preference.unwrap_or(100));
            let prepend = if internal { 0 } else { advertised.prepend };
            (prefix, Attributes { next_hop, local_preference, prepend, ..advertised })
        };
        prop_assert_eq!(read, routes.into_iter().map(expected).collect());
    }
}

/// Splits `stream` into messages, each with its header.
fn messages(mut stream: &[u8]) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    while let Some(length) = stream.get(16..18) {
        let (message, rest) = stream.split_at(usize::from(length[0]) << 8 | usize::from(length[1]));
        all.push(message.to_vec());
        stream = rest;
    }
    all
}

/// Returns all prefixes of an UPDATE, advertised or withdrawn, if the other decoder finds no error.
fn their_prefixes(message: &[u8]) -> Option<BTreeSet<IpNet>> {
    let BgpMessage::Update(update) = parse(message, AsnLength::Bits32)? else { return None };
    if update.attributes.has_validation_warnings() {
        return None;
    }
    let mut prefixes: BTreeSet<_> =
        nets(update.announced_prefixes).chain(nets(update.withdrawn_prefixes)).collect();
    for attribute in update.attributes.into_attributes_iter() {
        match attribute.value {
            AttributeValue::MpReachNlri(nlri) | AttributeValue::MpUnreachNlri(nlri)
                if nlri.safi == Safi::Unicast =>
            {
                prefixes.extend(nets(nlri.prefixes));
            }
            _ => {}
        }
    }
    Some(prefixes)
}

/// The other decoder is less strict than RFC 7606, for example with truncated attributes; so only messages that both
/// decoders consider valid are compared.
#[test]
fn reference_decoder_agrees_on_mutated_recordings() {
    let recorded = [BIRD, FRR, GOBGP].map(parse_recording);
    let updates =
        recorded.iter().flat_map(|stream| messages(stream)).filter(|message| message[18] == 2);
    let mut compared = 0;
    for message in updates {
        for at in HEADER_LENGTH..message.len() {
            for octet in (0..8).map(|bit| message[at] ^ 1 << bit).chain([0, 0xff]) {
                let mut changed = message.clone();
                changed[at] = octet;
                let ours = decode::decode_update(&changed[HEADER_LENGTH..], true).ok();
                let ours = ours.filter(|update| update.error.is_none());
                if let (Some(ours), Some(theirs)) = (ours, their_prefixes(&changed)) {
                    let ours: BTreeSet<_> =
                        ours.advertised.into_iter().chain(ours.withdrawn).collect();
                    assert_eq!(ours, theirs, "{changed:02x?}");
                    compared += 1;
                }
            }
        }
    }
    assert!(compared > 3_000, "only {compared} were compared");
}
