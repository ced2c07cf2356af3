//! Whatever is to be announced, a peer reads each prefix once, as announced or withdrawn.

#![no_main]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a panic is what a fuzzer looks for"
)]

use announcer_core::bgp::message::{BgpMessage, MessageReader, Negotiated};
use announcer_core::bgp::open::{Capability, Open};
use announcer_core::bgp::update::encode::{LocalAddresses, NotAdvertisedReason, encode_updates};
use announcer_core::model::bgp_peer::RouterId;
use ipnet::IpNet;
use libfuzzer_sys::arbitrary::{self, Arbitrary};
use libfuzzer_sys::fuzz_target;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use types::address::Family;
use types::bgp::community::{Community, ExtendedCommunity, LargeCommunity};
use types::bgp::{AsNumber, Attributes};

#[expect(clippy::type_complexity, reason = "input of the fuzzer, built nowhere else")]
#[derive(Debug, Arbitrary)]
struct Input {
    /// Address, length and, where it is announced, the number of its attributes.
    changes: Vec<(IpAddr, u8, Option<u8>)>,
    attributes: Vec<Wild>,
    local_as: u32,
    peer_as: u32,
    four_octet_as: bool,
    extended_next_hop: bool,
    only_v4: bool,
    local: (Option<[u8; 4]>, Option<[u8; 16]>, Option<[u8; 16]>),
}

#[derive(Debug, Arbitrary)]
struct Wild {
    next_hop: Option<IpAddr>,
    local_preference: Option<u32>,
    med: Option<u32>,
    prepend: u8,
    /// How many, so that there can be more than a message holds.
    communities: u16,
    extended: Vec<[u8; 8]>,
    large: Vec<[u32; 3]>,
}

impl Wild {
    fn read(&self) -> Attributes {
        Attributes {
            next_hop: self.next_hop,
            local_preference: self.local_preference,
            med: self.med,
            prepend: self.prepend,
            communities: (0..u32::from(self.communities) % 2_000).map(Community).collect(),
            extended_communities: self.extended.iter().copied().map(ExtendedCommunity).collect(),
            large_communities: self.large.iter().copied().map(LargeCommunity).collect(),
        }
    }
}

fuzz_target!(|input: Input| {
    let all: Vec<Attributes> = input.attributes.iter().map(Wild::read).collect();
    let mut changes = BTreeMap::new();
    for (address, bits, number) in &input.changes {
        let longest = if address.is_ipv4() { 32 } else { 128 };
        let prefix =
            IpNet::new(*address, bits % (longest + 1)).expect("it is not too long").trunc();
        changes.insert(prefix, number.and_then(|number| all.get(usize::from(number))));
    }
    let negotiated = negotiated(&input);
    let (v4, v6, link_local) = input.local;
    let local = LocalAddresses {
        v4: v4.map(Into::into),
        v6: v6.map(Into::into),
        link_local: link_local.map(Into::into),
    };
    let updates =
        encode_updates(changes.iter().map(|(prefix, told)| (prefix, *told)), &negotiated, &local);
    assert!(updates.messages.iter().all(|message| message.len() <= 4096));
    let untold: BTreeMap<IpNet, NotAdvertisedReason> = updates.not_advertised.into_iter().collect();
    let heard = heard(&updates.messages.concat(), &negotiated);
    for (prefix, told) in &changes {
        let exchanged = prefix.addr().is_ipv4() || !input.only_v4;
        let announced = told.is_some() && !untold.contains_key(prefix);
        assert_eq!(heard.get(prefix).copied(), exchanged.then_some(announced), "{prefix}");
    }
    assert!(heard.keys().all(|prefix| changes.contains_key(prefix)));
});

fn negotiated(input: &Input) -> Negotiated {
    let four = input.four_octet_as.then_some(Capability::FourOctetAs);
    let extended = input.extended_next_hop.then_some(Capability::ExtendedNextHop);
    Negotiated {
        local_as: AsNumber(input.local_as.max(1)),
        peer_as: AsNumber(input.peer_as.max(1)),
        hold_time: Duration::ZERO,
        families: if input.only_v4 { [Family::V4].into() } else { [Family::V4, Family::V6].into() },
        capabilities: four.into_iter().chain(extended).collect(),
    }
}

/// Each prefix that a peer reads, and whether it is announced.
fn heard(mut stream: &[u8], negotiated: &Negotiated) -> BTreeMap<IpNet, bool> {
    let open = Open {
        asn: AsNumber(1),
        hold_time: Duration::ZERO,
        router_id: RouterId([192, 0, 2, 1].into()),
        families: [Family::V4].into(),
        capabilities: negotiated.capabilities.clone(),
        roles: [].into(),
        graceful_restart: None,
    };
    let mut framer = MessageReader::default();
    framer.next_message(&mut open.encode().as_slice()).expect("we read what we write");
    let mut heard = BTreeMap::new();
    while let Some(message) = framer.next_message(&mut stream).expect("we read what we write") {
        let BgpMessage::Update(update) = message else { panic!("{message:?}") };
        assert_eq!(update.error, None);
        let announced = update.advertised.into_iter().map(|prefix| (prefix, true));
        for (prefix, told) in
            announced.chain(update.withdrawn.into_iter().map(|prefix| (prefix, false)))
        {
            assert_eq!(heard.insert(prefix, told), None, "{prefix} twice");
        }
    }
    heard
}
