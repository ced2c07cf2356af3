//! Table that gives leased VIPs the hardware address of their lease, although they are installed on the node's interface like
//! all others.
//!
//! ```text
//!   table netdev kube-vip.macs-svc/eth0 {
//!     set macs  { type ether_addr; flags timeout; }
//!     map macs4 { typeof ip saddr : @ll,48,48; flags timeout; }
//!     map macs6 { typeof ip6 saddr : @ll,48,48; flags timeout; }
//!     chain ingress {
//!       ether daddr @macs udp sport 67 udp dport 68 drop    # the packet socket has a copy
//!       ether daddr @macs meta pkttype set host
//!     }
//!     chain egress {
//!       # ARP, neighbor advertisements and solicitations from a VIP:
//!       # the source of the frame and the hardware address in the message are set from the map
//!     }
//!   }
//!   table bridge kube-vip.macs-svc/br0 {      # only if the interface is a bridge
//!     set macs { type ether_addr; flags timeout; }
//!     chain prerouting { ether daddr @macs meta pkttype set host ether daddr set <that of the bridge> }
//!   }
//! ```
//!
//! Answers to probes keep the hardware address of the node: the election tells nodes apart by it. The table changes only frames
//! that the fence lets pass, so it cannot give an address a second owner.

use crate::dhcp::frames::{CLIENT_PORT_V4, SERVER_PORT_V4};
use crate::wire::ethernet::EtherType;
use crate::wire::nftables::rule::{
    ARP_DADDR_IP, ARP_SADDR_ETHER, ARP_SADDR_IP, ETHER_DADDR, ETHER_SADDR, ETHER_TYPE, IP6_SADDR,
    META_IIFTYPE, META_PKTTYPE, META_PRIORITY, ND_FLAGS, ND_LLADDR, Rule,
};
use crate::wire::nftables::uapi::{
    ARPHRD_ETHER, ND_NEIGHBOR_ADVERT, ND_NEIGHBOR_SOLICIT, NF_BR_PRE_ROUTING, PACKET_HOST,
};
use crate::wire::nftables::{Batch, Element, Hook, KeyType, Set, TableFamily, TableName};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};

/// Priority of the sockets that send announcements (`TC_PRIO_INTERACTIVE`). Nothing else tells an unsolicited neighbor
/// advertisement from the kernel's answer to a probe.
pub const ANNOUNCEMENT_PRIORITY: u32 = 6;

const MACS: Set = Set::expiring("macs", 1, KeyType::Mac);
const MACS4: Set = Set::expiring("macs4", 2, KeyType::Ipv4);
const MACS6: Set = Set::expiring("macs6", 3, KeyType::Ipv6);
const INGRESS: &str = "ingress";
const EGRESS: &str = "egress";
const PREROUTING: &str = "prerouting";
/// `NF_BR_PRI_NAT_DST_BRIDGED`, which is before br_netfilter.
const BRIDGE_PRIORITY: i32 = -300;
/// Flag of a neighbor advertisement (RFC 4861 section 4.4).
const SOLICITED: u8 = 0x40;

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
pub fn install_batch(
    name: &TableName,
    translations: &MacTranslations,
    lifetime: Duration,
    has_egress_hook: bool,
) -> Batch {
    let mut batch = table_with_accepted_macs(TableFamily::Netdev, name, translations, lifetime);
    for (map, family) in [(&MACS4, Family::V4), (&MACS6, Family::V6)] {
        let entries = translations.announced.iter().filter(|(vip, _)| vip.family() == family);
        let entries: Vec<_> =
            entries.map(|(vip, mac)| (Element::from_address(vip.ip()), *mac)).collect();
        batch = batch.add_mac_map(map, &entries, lifetime);
    }
    // The first match is always true here; `nft list` needs it to name the fields of the header.
    let to_lease =
        || Rule::new().eq(META_IIFTYPE, ARPHRD_ETHER.to_ne_bytes()).in_set(ETHER_DADDR, &MACS);
    // An offer goes to an address that the node does not have yet. Its kernel would try to forward
    // it, and ask for that address by ARP outside the budget.
    let from_server = to_lease()
        .eq(ETHER_TYPE, EtherType::IPV4.0.to_be_bytes())
        .udp_ports(SERVER_PORT_V4, CLIENT_PORT_V4)
        .drop();
    let accept = to_lease().set(META_PKTTYPE, [PACKET_HOST]);
    batch = batch
        .add_device_chain(INGRESS, Hook::Ingress, name.interface())
        .add_rules(INGRESS, [from_server, accept]);
    if !has_egress_hook {
        return batch;
    }
    batch.add_device_chain(EGRESS, Hook::Egress, name.interface()).add_rules(EGRESS, egress_rules())
}

/// Installs the table that has a bridge with the hardware address `own` deliver frames for leases to this host alone. It would flood
/// them and pass up a copy, of which br_netfilter drops the conntrack entry; the forwarding table then knows none of its connections.
#[must_use]
pub fn install_bridge_batch(
    name: &TableName,
    translations: &MacTranslations,
    own: MacAddress,
    lifetime: Duration,
) -> Batch {
    let deliver = Rule::new()
        .in_set(ETHER_DADDR, &MACS)
        .set(META_PKTTYPE, [PACKET_HOST])
        .set(ETHER_DADDR, own.octets());
    table_with_accepted_macs(TableFamily::Bridge, name, translations, lifetime)
        .add_base_chain(PREROUTING, "filter", NF_BR_PRE_ROUTING, BRIDGE_PRIORITY)
        .add_rules(PREROUTING, [deliver])
}

fn table_with_accepted_macs(
    family: TableFamily,
    name: &TableName,
    translations: &MacTranslations,
    lifetime: Duration,
) -> Batch {
    let accepted: Vec<_> =
        translations.accepted.iter().map(|mac| Element(mac.octets().to_vec())).collect();
    Batch::new(family, name.table()).replace_table().add_set(&MACS, None).add_elements(
        &MACS,
        &accepted,
        Some(lifetime),
    )
}

/// Each statement has a lookup of its own, as `nft list` expects.
fn egress_rules() -> impl Iterator<Item = Rule> {
    let arp = Rule::new()
        .protocol(EtherType::ARP)
        // No answer to a probe.
        .ne(ARP_DADDR_IP, [0; 4])
        .set_from_map(ETHER_SADDR, ARP_SADDR_IP, &MACS4)
        .set_from_map(ARP_SADDR_ETHER, ARP_SADDR_IP, &MACS4);
    let ndp = |kind| Rule::new().protocol(EtherType::IPV6).icmpv6_type(kind);
    let messages = [
        ndp(ND_NEIGHBOR_ADVERT).ne(ND_FLAGS.and(&[SOLICITED]), [0]),
        ndp(ND_NEIGHBOR_ADVERT).eq(META_PRIORITY, ANNOUNCEMENT_PRIORITY.to_ne_bytes()),
        ndp(ND_NEIGHBOR_SOLICIT),
    ];
    // A message without a link-layer address ends before it, and so does the rule.
    std::iter::once(arp).chain(messages.map(|rule| {
        rule.set_from_map(ETHER_SADDR, IP6_SADDR, &MACS6).set_from_map(ND_LLADDR, IP6_SADDR, &MACS6)
    }))
}
