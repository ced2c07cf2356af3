//! Table that gives leased VIPs the hardware address of their lease, although they are installed on the node's interface like
//! all others.
//!
//! ```text
//!   table netdev kube-vip.macs-svc/eth0 {
//!     set macs  { type ether_addr; flags timeout; }
//!     map macs4 { typeof ip saddr : @ll,48,48; flags timeout; }
//!     map macs6 { typeof ip6 saddr : @ll,48,48; flags timeout; }
//!     chain ingress { ether daddr @macs meta pkttype set host }
//!     chain egress {
//!       # ARP, neighbor advertisements and solicitations from a VIP:
//!       # the source of the frame and the hardware address in the message are set from the map
//!     }
//!   }
//! ```
//!
//! Answers to probes keep the hardware address of the node: the election tells nodes apart by it. The table changes only frames
//! that the fence lets pass, so it cannot give an address a second owner.

use crate::fence::table::{
    NEIGHBOR_ADVERTISEMENT, NEIGHBOR_SOLICITATION, match_ether_type, match_neighbor_discovery,
};
use crate::wire::ethernet::EtherType;
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Expression, HeaderBase, Hook, KeyType, MetaKey, Set,
    TableName, payload,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};

/// Priority of the sockets that send announcements (`TC_PRIO_INTERACTIVE`). Nothing else tells an unsolicited neighbor
/// advertisement from the kernel's answer to a probe.
pub const ANNOUNCEMENT_PRIORITY: u32 = 6;

const fn expiring(name: &'static str, id: u32, key: KeyType) -> Set {
    Set { name, id, key, lifetime: ElementLifetime::TimeoutPerElement }
}

const MACS: Set = expiring("macs", 1, KeyType::Mac);
const MACS4: Set = expiring("macs4", 2, KeyType::Ipv4);
const MACS6: Set = expiring("macs6", 3, KeyType::Ipv6);
const INGRESS: &str = "ingress";
const EGRESS: &str = "egress";

/// Contents of the table.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MacTranslations {
    /// Hardware addresses whose frames the node takes as its own.
    pub accepted: BTreeSet<MacAddress>,
    /// Hardware address that neighbors are told for each VIP.
    pub announced: BTreeMap<Vip, MacAddress>,
}

/// Installs the table in place of an existing one. Its entries expire after `lifetime`. Unless the kernel `has_egress_hook`, frames to
/// the addresses are accepted and none is announced.
#[must_use]
pub fn install(
    name: &TableName,
    translations: &MacTranslations,
    lifetime: Duration,
    has_egress_hook: bool,
) -> Batch {
    let table = name.table();
    let accepted: Vec<Element> =
        translations.accepted.iter().map(|it| Element(it.octets().to_vec())).collect();
    let mut batch = Batch::default()
        .delete_table_if_present(table)
        .add_table(table)
        .add_set(table, &MACS, None)
        .add_elements(table, &MACS, &accepted, Some(lifetime));
    for (map, family) in [(&MACS4, Family::V4), (&MACS6, Family::V6)] {
        let entries = translations.announced.iter().filter(|(vip, _)| vip.family() == family);
        let entries: Vec<_> =
            entries.map(|(vip, mac)| (Element::from_address(vip.ip()), *mac)).collect();
        batch = batch.add_mac_map(table, map, &entries, lifetime);
    }
    // Packet type 0 is PACKET_HOST.
    let accept = [
        payload(HeaderBase::Link, 0, 6),
        Expression::InSet(&MACS),
        Expression::Immediate(vec![0]),
        Expression::SetMeta(MetaKey::PacketType),
    ];
    let accept = [is_ethernet(MetaKey::InputType), accept.to_vec()].concat();
    let batch = batch.add_chain(table, INGRESS, Hook::Ingress, name.interface());
    let batch = batch.add_rule(table, INGRESS, &accept);
    if !has_egress_hook {
        return batch;
    }
    let batch = batch.add_chain(table, EGRESS, Hook::Egress, name.interface());
    egress_rules().iter().fold(batch, |batch, rule| batch.add_rule(table, EGRESS, rule))
}

/// Always matches here (`ARPHRD_ETHER`); `nft list` needs it to name the fields of the header.
fn is_ethernet(key: MetaKey) -> Vec<Expression> {
    vec![Expression::MetaKey(key), Expression::Equal(1_u16.to_ne_bytes().to_vec())]
}

/// Offsets in the headers: see [`crate::wire::arp`] and [`crate::wire::ndp`].
fn egress_rules() -> [Vec<Expression>; 4] {
    use Expression::{Equal, LookUp, Mask, NotEqual, WriteMac};
    use HeaderBase::{Link, Network, Transport};
    // `nft list` expects a lookup for each statement.
    let translate = |key: Expression, map, in_message: Expression| {
        let source = WriteMac { base: Link, offset: 6, checksum: None };
        vec![key.clone(), LookUp(map), source, key, LookUp(map), in_message]
    };
    // The link-layer address is the first option. A message without one ends before it, and so does the rule.
    let ndp = || {
        translate(
            payload(Network, 8, 16),
            &MACS6,
            WriteMac { base: Transport, offset: 26, checksum: Some(2) },
        )
    };
    let advertisement = |test: Vec<Expression>| {
        [match_neighbor_discovery(NEIGHBOR_ADVERTISEMENT), test, ndp()].concat()
    };
    let arp = translate(
        payload(Network, 14, 4),
        &MACS4,
        WriteMac { base: Network, offset: 8, checksum: None },
    );
    let is_no_answer_to_probe = vec![payload(Network, 24, 4), NotEqual(vec![0; 4])];
    let is_solicited = vec![payload(Transport, 4, 1), Mask(vec![0x40]), NotEqual(vec![0])];
    [
        [match_ether_type(EtherType::ARP), is_no_answer_to_probe, arp].concat(),
        advertisement(is_solicited),
        advertisement(vec![
            Expression::MetaKey(MetaKey::Priority),
            Equal(ANNOUNCEMENT_PRIORITY.to_ne_bytes().to_vec()),
        ]),
        [match_neighbor_discovery(NEIGHBOR_SOLICITATION), ndp()].concat(),
    ]
}
