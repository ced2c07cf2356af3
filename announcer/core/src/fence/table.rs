//! Fence: an nftables table on one interface that lets this node announce and answer for its VIPs only while this
//! process sends hellos.
//!
//! ```text
//!   table netdev kube-vip-svc/eth0 {
//!     set live  { type iface_index; size 64; flags dynamic,timeout; timeout 500ms; }
//!     set ours4 { type ipv4_addr; flags timeout; }
//!     set ours6 { typeof @th,64,128; flags timeout; }
//!     chain egress { type filter hook egress device "eth0" priority 0; policy accept;
//!       ip ttl 255 udp sport <port> udp dport <port> <boot id> update @live { oif & 0 }
//!       arp saddr ip @ours4 oif & 0 != @live drop
//!       <neighbor advertisement> <target> @ours6 oif & 0 != @live drop
//!       <neighbor solicitation>  <source> @ours6 oif & 0 != @live drop
//!     }
//!     chain ingress { type filter hook ingress device "eth0" priority 0; policy accept;
//!       arp operation request arp daddr ip @ours4 iif & 0 != @live drop
//!       <neighbor solicitation> <target> @ours6 iif & 0 != @live drop
//!     }
//!     chain other1 { type filter hook ingress device "eth1" priority 0; policy accept;
//!       # the same two rules
//!     }
//!   }
//! ```
//!
//! There is a chain `other…` for each other interface of the node on the same network: with `arp_ignore=0` the kernel answers
//! on all of them.
//!
//! `live` has at most one element, zero, which expires after the last hello. The rules add it when a hello leaves, so the
//! VIPs of a process that was killed or paused are silenced without any action of its own. `iif & 0` is a constant in a form
//! that `nft` reads again from its own listing.
//!
//! Only hellos of this process count, and only while it owns a VIP group: they contain its boot ID, and have the hello
//! port as source and destination (a process that owns nothing uses another source port, so that VIPs left on the
//! interface by a previous process stay silent). Another instance on the same interface has another boot ID, and does
//! not keep our VIPs alive. TTL 255 excludes forwarded packets.
//!
//! A process that restarts leaves another version of the table behind ([`leave_open`]). It has no rule for hellos: the
//! element of `live` lasts until the next process is there, and goes when another host is heard with an address:
//!
//! ```text
//!       arp saddr ip @ours4                      delete @live { iif & 0 }
//!       <neighbor advertisement> <target> @ours6 delete @live { iif & 0 }
//! ```
//!
//! A kernel without the egress hook sees no hello leave. The process then sends a [`keepalive_frame`] on `lo` with each hello, and
//! two more tables keep the kernel's own requests from naming a VIP as their sender, which would teach neighbors this node:
//!
//! ```text
//!     chain keepalive { type filter hook ingress device "lo" priority 0; policy accept;
//!       meta protocol 0x88b5 <boot id> <index of eth0> update @live { iif & 0 }
//!     }
//!   table arp kube-vip-svc/eth0 { chain output { arp operation request arp saddr ip @ours4 arp saddr ip set <node> } }
//!   table ip6 kube-vip-svc/eth0 { chain output { icmpv6 type nd-neighbor-solicit ip6 saddr @ours6 ip6 saddr set <node> } }
//! ```

use crate::model::hello::BootId;
use crate::wire::ethernet::{EtherType, Header};
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Expression, HeaderBase, Hook, KeyType, MetaKey, Set,
    TableFamily, TableName, payload,
};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::address::MacAddress;

/// Maximum number of addresses in one transaction of [`add_addresses`] or [`remove_addresses`]: each address occurs up to six times,
/// and the batch must fit into the default socket buffer (208 KiB).
pub const MAX_ADDRESSES: usize = 500;

/// Has an element while hellos are sent. Expired elements take up space until the kernel removes them, once per second.
pub(crate) const LIVE_SET: Set = Set {
    name: "live",
    id: 1,
    key: KeyType::InterfaceIndex,
    lifetime: ElementLifetime::SharedTimeout { size: 64 },
};
const VIPS4_SET: Set =
    Set { name: "ours4", id: 2, key: KeyType::Ipv4, lifetime: ElementLifetime::TimeoutPerElement };
const VIPS6_SET: Set = Set {
    name: "ours6",
    id: 3,
    key: KeyType::RawIpv6,
    lifetime: ElementLifetime::TimeoutPerElement,
};
/// The same addresses in the tables of the families `arp` and `ip6`.
const SENDERS4_SET: Set = Set { id: 4, ..VIPS4_SET };
const SENDERS6_SET: Set = Set { id: 5, key: KeyType::Ipv6, ..VIPS6_SET };

/// The families in which a fence may have tables.
pub const FAMILIES: [TableFamily; 3] = [TableFamily::Netdev, TableFamily::Arp, TableFamily::Ip6];
/// Local Experimental EtherType 1 of IEEE 802.
const KEEPALIVE: EtherType = EtherType(0x88b5);
const LOOPBACK: &str = "lo";

/// What the rules of a fence depend on, beside its interface.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    /// Other interfaces of this node on the same network.
    pub others: Vec<String>,
    /// Set if the kernel has no egress hook.
    pub without_egress: Option<WithoutEgress>,
}

/// What takes the place of the egress hook.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WithoutEgress {
    /// Kernel index of the interface.
    pub index: u32,
    /// Sender of ARP requests instead of a VIP. Without one they become probes (RFC 5227).
    pub ipv4: Option<Ipv4Addr>,
    /// Source of neighbor solicitations instead of a VIP. Without one they are dropped.
    pub ipv6: Option<Ipv6Addr>,
}

/// A chain with its device and its rules.
struct DeviceChain {
    name: String,
    hook: Hook,
    device: String,
    rules: Vec<Vec<Expression>>,
}

/// Name of the set that has an element while the fence is open.
pub const OPEN_SET: &str = LIVE_SET.name;
/// Names of the sets with the addresses, IPv4 first.
pub const ADDRESS_SETS: [&str; 2] = [VIPS4_SET.name, VIPS6_SET.name];

/// Match for the hellos of this process, beside IPv4, TTL 255 and UDP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HelloMatch {
    /// UDP port, both source and destination.
    pub port: u16,
    /// Boot ID of this process.
    pub boot: BootId,
    /// Offset of the boot ID in the UDP payload; at most 239.
    pub boot_offset: u8,
}

/// Installs the fence, and replaces an existing one of this name. It is closed until the first hello; each hello opens
/// it for `timeout`. It covers `addresses` for `lifetime`.
#[must_use]
pub fn install(
    name: &TableName,
    layout: &Layout,
    hello: &HelloMatch,
    timeout: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let tables = create_tables(name, layout, timeout, &chains(name, layout, Some(hello)));
    tables.and(add_elements(name, layout, addresses, Some(lifetime)))
}

/// Replaces the fence by one that stays open for `duration` although no hellos are sent: the process restarts. It closes
/// at once when another host is heard with one of the addresses.
#[must_use]
pub fn leave_open(
    name: &TableName,
    layout: &Layout,
    duration: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let tables = create_tables(name, layout, duration, &chains(name, layout, None));
    tables.and(hold_open(name, duration)).and(add_elements(name, layout, addresses, Some(lifetime)))
}

/// Opens the fence for `duration`.
#[must_use]
pub fn hold_open(name: &TableName, duration: Duration) -> Batch {
    let zero = [Element::from_interface_index(0)];
    Batch::default().add_elements(name.table(), &LIVE_SET, &zero, Some(duration))
}

/// Returns the frame that opens the fence of the interface `index` when it is sent on `lo`.
#[must_use]
pub fn keepalive_frame(boot: BootId, index: u32) -> Vec<u8> {
    let none = MacAddress::new([0; 6]);
    let header = Header { destination: none, source: none, ether_type: KEEPALIVE };
    [&header.encode()[..], &keepalive_payload(boot, index)].concat()
}

fn keepalive_payload(boot: BootId, index: u32) -> Vec<u8> {
    [&boot.0.to_be_bytes()[..], &index.to_be_bytes()].concat()
}

/// Returns the chains of a fence that `hello` opens; without one, those of a process that restarts.
fn chains(name: &TableName, layout: &Layout, hello: Option<&HelloMatch>) -> Vec<DeviceChain> {
    let chain = |name: &str, hook, device: &str, rules| DeviceChain {
        name: name.to_owned(),
        hook,
        device: device.to_owned(),
        rules,
    };
    let mut chains = Vec::new();
    match (layout.without_egress, hello) {
        (None, _) => {
            let rules = hello.map(open_at_hello).into_iter().chain(egress_rules()).collect();
            chains.push(chain("egress", Hook::Egress, name.interface(), rules));
        }
        (Some(WithoutEgress { index, .. }), Some(hello)) => {
            let rules = vec![open_at_keepalive(hello.boot, index)];
            chains.push(chain("keepalive", Hook::Ingress, LOOPBACK, rules));
        }
        (Some(_), None) => {}
    }
    let closing = hello.is_none().then(close_when_heard).into_iter().flatten();
    let rules = closing.chain(ingress_rules()).collect();
    chains.push(chain("ingress", Hook::Ingress, name.interface(), rules));
    // One chain for several devices needs Linux 5.5.
    chains.extend((1_u32..).zip(&layout.others).map(|(number, device)| {
        chain(&format!("other{number}"), Hook::Ingress, device, ingress_rules().to_vec())
    }));
    chains
}

/// Creates the tables, in place of existing ones.
fn create_tables(
    name: &TableName,
    layout: &Layout,
    timeout: Duration,
    chains: &[DeviceChain],
) -> Batch {
    let table = name.table();
    let mut batch = Batch::default().delete_table_if_present(table).add_table(table);
    for set in [&LIVE_SET, &VIPS4_SET, &VIPS6_SET] {
        batch = batch.add_set(table, set, Some(timeout));
    }
    for DeviceChain { name, hook, device, .. } in chains {
        batch = batch.add_chain(table, name, *hook, device);
    }
    for chain in chains {
        batch = chain.rules.iter().fold(batch, |it, rule| it.add_rule(table, &chain.name, rule));
    }
    batch.and(layout.without_egress.map(|it| sender_tables(table, it)).unwrap_or_default())
}

/// Creates the tables that replace a VIP as the sender of the kernel's requests, in place of existing ones.
pub(crate) fn sender_tables(table: &str, node: WithoutEgress) -> Batch {
    use Expression::{Immediate, InSet, Write};
    let replace = |set, (offset, length), in_pseudo_header, address: Option<Vec<u8>>| {
        let write = Write { base: HeaderBase::Network, offset, length, in_pseudo_header };
        let action = address.map_or(vec![Expression::Drop], |it| vec![Immediate(it), write]);
        [vec![payload(HeaderBase::Network, offset, length), InSet(set)], action].concat()
    };
    let ipv4 = node.ipv4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets().to_vec();
    let arp = [match_arp_request(), replace(&SENDERS4_SET, (14, 4), false, Some(ipv4))].concat();
    let ipv6 = node.ipv6.map(|it| it.octets().to_vec());
    let ndp =
        [match_icmpv6(NEIGHBOR_SOLICITATION), replace(&SENDERS6_SET, (8, 16), true, ipv6)].concat();
    // The hooks are NF_ARP_OUT and NF_INET_LOCAL_OUT.
    let both =
        [(TableFamily::Arp, 1, &SENDERS4_SET, arp), (TableFamily::Ip6, 3, &SENDERS6_SET, ndp)];
    both.into_iter().fold(Batch::default(), |all, (family, hook, set, rule)| {
        let empty = Batch::new(family).delete_table_if_present(table).add_table(table);
        let chain =
            empty.add_set(table, set, None).add_ip_chain(table, "output", "filter", hook, 0);
        all.and(chain.add_rule(table, "output", &rule))
    })
}

/// Removes the tables that a fence has beside that of the family `netdev`.
#[must_use]
pub fn remove_sender_tables(name: &TableName, layout: &Layout) -> Batch {
    let families = layout.without_egress.iter().flat_map(|_| [TableFamily::Arp, TableFamily::Ip6]);
    let deletions = families.map(|family| Batch::new(family).delete_table_if_present(name.table()));
    deletions.fold(Batch::default(), Batch::and)
}

/// Adds `addresses` to the fence, or renews them, for `lifetime` from now.
///
/// Before Linux 6.12, adding an existing element does not renew it, and deleting a missing element fails on every
/// version. Adding, deleting and adding again works in all cases, and packets only see the final state.
#[must_use]
pub fn add_addresses(
    name: &TableName,
    layout: &Layout,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    for_each_set(layout, addresses, |batch, set, elements| {
        let batch = delete_if_present(batch, name, set, elements);
        batch.add_elements(name.table(), set, elements, Some(lifetime))
    })
}

/// Removes `addresses` from the fence; missing ones are no error.
#[must_use]
pub fn remove_addresses(name: &TableName, layout: &Layout, addresses: &[IpAddr]) -> Batch {
    for_each_set(layout, addresses, |batch, set, it| delete_if_present(batch, name, set, it))
}

fn add_elements(
    name: &TableName,
    layout: &Layout,
    addresses: &[IpAddr],
    lifetime: Option<Duration>,
) -> Batch {
    for_each_set(layout, addresses, |batch, set, it| {
        batch.add_elements(name.table(), set, it, lifetime)
    })
}

fn delete_if_present(batch: Batch, name: &TableName, set: &Set, addresses: &[Element]) -> Batch {
    batch.add_elements(name.table(), set, addresses, None).delete_elements(
        name.table(),
        set,
        addresses,
    )
}

/// Joins the requests that `change` makes for each set and those of `addresses` that belong into it, without duplicates.
fn for_each_set(
    layout: &Layout,
    addresses: &[IpAddr],
    change: impl Fn(Batch, &Set, &[Element]) -> Batch,
) -> Batch {
    let all: BTreeSet<IpAddr> = addresses.iter().copied().collect();
    let [ipv4, ipv6] = [true, false].map(|is_ipv4| {
        let of_family = all.iter().filter(|it| it.is_ipv4() == is_ipv4);
        of_family.copied().map(Element::from_address).collect::<Vec<_>>()
    });
    let mut sets =
        vec![(TableFamily::Netdev, &VIPS4_SET, &ipv4), (TableFamily::Netdev, &VIPS6_SET, &ipv6)];
    if layout.without_egress.is_some() {
        sets.extend([
            (TableFamily::Arp, &SENDERS4_SET, &ipv4),
            (TableFamily::Ip6, &SENDERS6_SET, &ipv6),
        ]);
    }
    let changes = sets.into_iter().map(|(family, set, it)| change(Batch::new(family), set, it));
    changes.fold(Batch::default(), Batch::and)
}

/// Applies `action` to the key of [`LIVE_SET`]. Old kernels load `interface` only if the packet has it.
pub(crate) fn with_live_key(interface: MetaKey, action: Expression) -> Vec<Expression> {
    vec![Expression::MetaKey(interface), Expression::Mask(vec![0; 4]), action]
}

/// Rule that opens the fence when a hello of this process leaves.
fn open_at_hello(hello: &HelloMatch) -> Vec<Expression> {
    let open = with_live_key(MetaKey::OutputInterface, Expression::Update(&LIVE_SET));
    [match_own_hello(hello), open].concat()
}

/// Rule that opens the fence when its [`keepalive_frame`] arrives.
fn open_at_keepalive(boot: BootId, index: u32) -> Vec<Expression> {
    let ours = match_bytes(payload(HeaderBase::Network, 0, 12), &keepalive_payload(boot, index));
    let open = with_live_key(MetaKey::InputInterface, Expression::Update(&LIVE_SET));
    [match_ether_type(KEEPALIVE), ours.to_vec(), open].concat()
}

// Offsets in the headers: see [`crate::wire::arp`] and [`crate::wire::ndp`], and RFC 8200 section 3 for the IPv6 source address.
const NDP_TARGET: Expression = payload(HeaderBase::Transport, 8, 16);
const IPV6_SOURCE: Expression = payload(HeaderBase::Network, 8, 16);

/// Rules that close the fence when another host is heard with one of the addresses.
fn close_when_heard() -> [Vec<Expression>; 2] {
    let close = with_live_key(MetaKey::InputInterface, Expression::Remove(&LIVE_SET));
    [match_arp_from_vip(), match_ndp_with_vip(NEIGHBOR_ADVERTISEMENT, NDP_TARGET)]
        .map(|test| [test, close.clone()].concat())
}

/// Rules for sent frames.
fn egress_rules() -> [Vec<Expression>; 3] {
    [
        match_arp_from_vip(),
        match_ndp_with_vip(NEIGHBOR_ADVERTISEMENT, NDP_TARGET),
        match_ndp_with_vip(NEIGHBOR_SOLICITATION, IPV6_SOURCE),
    ]
    .map(|test| [test, drop_unless_live(MetaKey::OutputInterface)].concat())
}

/// Rules for received frames.
fn ingress_rules() -> [Vec<Expression>; 2] {
    let for_vip = vec![payload(HeaderBase::Network, 24, 4), Expression::InSet(&VIPS4_SET)];
    [
        [match_ether_type(EtherType::ARP), match_arp_request(), for_vip].concat(),
        match_ndp_with_vip(NEIGHBOR_SOLICITATION, NDP_TARGET),
    ]
    .map(|test| [test, drop_unless_live(MetaKey::InputInterface)].concat())
}

fn match_arp_request() -> Vec<Expression> {
    match_bytes(payload(HeaderBase::Network, 6, 2), &[0, 1]).to_vec()
}

fn match_arp_from_vip() -> Vec<Expression> {
    let sender = vec![payload(HeaderBase::Network, 14, 4), Expression::InSet(&VIPS4_SET)];
    [match_ether_type(EtherType::ARP), sender].concat()
}

/// The protocols are compared last: once `nft` knows them it prints the names of fields, which differ between its versions, and
/// does not read them again beside a set of another type.
fn match_ndp_with_vip(kind: u8, address: Expression) -> Vec<Expression> {
    let mut rule = match_bytes(payload(HeaderBase::Transport, 0, 1), &[kind]).to_vec();
    rule.extend([address, Expression::InSet(&VIPS6_SET)]);
    rule.extend(match_ether_type(EtherType::IPV6));
    rule.extend(match_bytes(Expression::MetaKey(MetaKey::Transport), &[ICMPV6]));
    rule
}

/// ICMPv6 types, RFC 4861 sections 4.3 and 4.4.
pub(crate) const NEIGHBOR_SOLICITATION: u8 = 135;
pub(crate) const NEIGHBOR_ADVERTISEMENT: u8 = 136;
const ICMPV6: u8 = 58;
const UDP: u8 = 17;
/// Length of a UDP header in bytes.
const UDP_HEADER_LENGTH: u8 = 8;

fn match_own_hello(hello: &HelloMatch) -> Vec<Expression> {
    let HelloMatch { port, boot, boot_offset } = *hello;
    let boot_offset = UDP_HEADER_LENGTH.saturating_add(boot_offset);
    let mut rule = match_ether_type(EtherType::IPV4);
    rule.extend(match_bytes(payload(HeaderBase::Network, 8, 1), &[255]));
    rule.extend(match_bytes(Expression::MetaKey(MetaKey::Transport), &[UDP]));
    rule.extend(match_bytes(
        payload(HeaderBase::Transport, 0, 4),
        &[port.to_be_bytes(); 2].concat(),
    ));
    rule.extend(match_bytes(payload(HeaderBase::Transport, boot_offset, 8), &boot.0.to_be_bytes()));
    rule
}

pub(crate) fn match_neighbor_discovery(kind: u8) -> Vec<Expression> {
    [match_ether_type(EtherType::IPV6), match_icmpv6(kind)].concat()
}

fn match_icmpv6(kind: u8) -> Vec<Expression> {
    let protocol = match_bytes(Expression::MetaKey(MetaKey::Transport), &[ICMPV6]);
    [protocol, match_bytes(payload(HeaderBase::Transport, 0, 1), &[kind])].concat()
}

pub(crate) fn match_ether_type(ether_type: EtherType) -> Vec<Expression> {
    match_bytes(Expression::MetaKey(MetaKey::Protocol), &ether_type.0.to_be_bytes()).to_vec()
}

fn drop_unless_live(interface: MetaKey) -> Vec<Expression> {
    [with_live_key(interface, Expression::NotInSet(&LIVE_SET)), vec![Expression::Drop]].concat()
}

fn match_bytes(loaded: Expression, octets: &[u8]) -> [Expression; 2] {
    [loaded, Expression::Equal(octets.to_vec())]
}

#[cfg(test)]
mod tests;
