mod differential;
mod reader;
mod routers;

use crate::bgp::message::*;
use crate::bgp::open::{ForwardingState, GracefulRestart};
use crate::bgp::update::encode::{LocalAddresses, encode_updates};
use crate::model::bgp_peer::RouterId;
use ipnet::IpNet;
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;
use types::address::Family;
use types::bgp::community::{Community, ExtendedCommunity, LargeCommunity};
use types::bgp::peer_options::BgpRole;
use types::bgp::{AsNumber, Attributes};

fn family() -> impl Strategy<Value = Family> {
    prop_oneof![Just(Family::V4), Just(Family::V6)]
}

fn capability() -> impl Strategy<Value = Capability> {
    use Capability::{EnhancedRouteRefresh, ExtendedNextHop, FourOctetAs, RouteRefresh};
    prop::sample::select(vec![RouteRefresh, EnhancedRouteRefresh, FourOctetAs, ExtendedNextHop])
}

fn graceful_restart() -> impl Strategy<Value = GracefulRestart> {
    let forwarding =
        prop_oneof![Just(ForwardingState::Preserved), Just(ForwardingState::NotPreserved)];
    let families = btree_map(family(), forwarding, 0..3);
    (any::<bool>(), any::<bool>(), 0..4096_u64, families).prop_map(
        |(restarted, notifications, time, families)| {
            let time = Duration::from_secs(time);
            GracefulRestart {
                restarted,
                notification_support: notifications,
                restart_time: time,
                families,
            }
        },
    )
}

fn open() -> impl Strategy<Value = Open> {
    let hold_time = prop_oneof![Just(0), 3..=65535_u64];
    let capabilities = btree_set(capability(), 0..5);
    let families = btree_set(family(), 1..3);
    let restart = prop::option::of(graceful_restart());
    let roles = btree_set(any::<u8>().prop_map(BgpRole), 0..3);
    (1..=u32::MAX, hold_time, 1..=u32::MAX, families, capabilities, roles, restart).prop_map(
        |(asn, hold_time, router_id, families, capabilities, roles, graceful_restart)| {
            let four_octets = capabilities.contains(&Capability::FourOctetAs);
            Open {
                asn: AsNumber(if four_octets { asn } else { asn % 65535 + 1 }),
                hold_time: Duration::from_secs(hold_time),
                router_id: RouterId(router_id.into()),
                families,
                capabilities,
                roles,
                graceful_restart,
            }
        },
    )
}

fn prefix() -> impl Strategy<Value = IpNet> {
    let v4 = (any::<u32>(), 0..=32_u8).prop_map(|(ip, bits)| (IpAddr::V4(ip.into()), bits));
    let v6 = (any::<u128>(), 0..=128_u8).prop_map(|(ip, bits)| (IpAddr::V6(ip.into()), bits));
    prop_oneof![v4, v6].prop_map(|(address, bits)| IpNet::new(address, bits).unwrap().trunc())
}

fn attributes() -> impl Strategy<Value = Attributes> {
    let communities = btree_set(any::<u32>().prop_map(Community), 0..4);
    let extended = btree_set(any::<[u8; 8]>().prop_map(ExtendedCommunity), 0..4);
    let large = btree_set(any::<[u32; 3]>().prop_map(LargeCommunity), 0..40);
    let numbers = (any::<Option<u32>>(), any::<Option<u32>>(), any::<u8>());
    (numbers, communities, extended, large).prop_map(
        |((local_preference, med, prepend), communities, extended_communities, large)| Attributes {
            next_hop: None,
            local_preference,
            med,
            prepend,
            communities,
            extended_communities,
            large_communities: large,
        },
    )
}

/// Returns the negotiated parameters of a session between AS `local` and AS `peer`.
fn negotiated(local: u32, peer: u32, capabilities: &[Capability]) -> Negotiated {
    Negotiated {
        local_as: AsNumber(local),
        peer_as: AsNumber(peer),
        hold_time: Duration::from_secs(90),
        families: [Family::V4, Family::V6].into(),
        capabilities: capabilities.iter().copied().collect(),
    }
}

fn local() -> LocalAddresses {
    let link_local = Some(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1));
    LocalAddresses {
        v4: Some([192, 0, 2, 1].into()),
        v6: Some(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
        link_local,
    }
}

/// Decodes `octets`, read in chunks of `piece` bytes, after an OPEN with `capabilities`.
fn read(octets: &[u8], piece: usize, capabilities: &BTreeSet<Capability>) -> Vec<BgpMessage> {
    let opening = Open {
        asn: AsNumber(64500),
        hold_time: Duration::from_secs(90),
        router_id: RouterId([192, 0, 2, 9].into()),
        families: [Family::V4].into(),
        capabilities: capabilities.clone(),
        roles: [].into(),
        graceful_restart: None,
    };
    let mut reader = MessageReader::default();
    assert!(matches!(
        reader.next_message(&mut opening.encode().as_slice()),
        Ok(Some(BgpMessage::Open(_)))
    ));
    let mut messages = Vec::new();
    for mut piece in octets.chunks(piece) {
        while let Some(message) = reader.next_message(&mut piece).unwrap() {
            messages.push(message);
        }
        assert!(piece.is_empty());
    }
    messages
}

proptest! {
    #[test]
    fn open_round_trips(open in open()) {
        let octets = open.encode();
        let read = MessageReader::default().next_message(&mut octets.as_slice());
        prop_assert_eq!(read, Ok(Some(BgpMessage::Open(open))));
    }

    #[test]
    fn routes_arrive_once_for_any_chunk_size(
        routes in btree_map(prefix(), attributes(), 0..40),
        gone in btree_set(prefix(), 0..40),
        capabilities in btree_set(capability(), 0..5),
        peer in prop_oneof![Just(64501_u32), Just(4_200_000_001)],
        piece in 1..5000_usize,
    ) {
        let routes: BTreeMap<IpNet, Attributes> = routes;
        let gone: BTreeSet<IpNet> = gone.into_iter().filter(|prefix| !routes.contains_key(prefix)).collect();
        let changes = routes.iter().map(|(prefix, expected)| (prefix, Some(expected)));
        let changes = changes.chain(gone.iter().map(|prefix| (prefix, None)));
        let negotiated = Negotiated { capabilities, ..negotiated(4_200_000_001, peer, &[]) };
        let updates = encode_updates(changes, &negotiated, &local());
        prop_assert_eq!(updates.not_advertised, []);
        let mut arrived = BTreeMap::new();
        for message in read(&updates.messages.concat(), piece, &negotiated.capabilities) {
            let BgpMessage::Update(update) = message else { panic!("{message:?}") };
            prop_assert_eq!(update.error, None);
            prop_assert_eq!(update.end_of_rib, None);
            let announced = update.advertised.into_iter().map(|prefix| (prefix, true));
            for (prefix, there) in announced.chain(update.withdrawn.into_iter().map(|prefix| (prefix, false))) {
                prop_assert_eq!(arrived.insert(prefix, there), None);
            }
        }
        let expected = routes.into_keys().map(|prefix| (prefix, true)).chain(gone.into_iter().map(|prefix| (prefix, false)));
        prop_assert_eq!(arrived, expected.collect());
    }

    #[test]
    fn random_bytes_cause_no_panic_or_unbounded_buffering(octets in vec(any::<u8>(), 0..200)) {
        let stream = [KEEPALIVE.as_slice(), &octets].concat();
        let mut reader = MessageReader::default();
        let mut rest = stream.as_slice();
        while let Ok(Some(_)) = reader.next_message(&mut rest) {}
    }
}
