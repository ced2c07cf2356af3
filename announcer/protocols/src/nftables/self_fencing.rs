//! Fence: an nftables table on one interface that lets this node announce and answer for its VIPs only while this
//! process sends hellos.
//!
//! ```text
//!   table netdev kube-vip-svc/eth0 {
//!     set live  { type iface_index; size 64; flags dynamic,timeout; timeout 500ms; }
//!     set ours4 { type ipv4_addr; flags timeout; }
//!     set ours6 { type ipv6_addr; flags timeout; }
//!     chain egress { type filter hook egress device "eth0" priority 0; policy accept;
//!       ip ttl 255 udp sport <port> udp dport <port> <boot id> update @live { oif }
//!       arp saddr ip @ours4 oif != @live drop
//!       icmpv6 type nd-neighbor-advert  icmpv6 taddr @ours6 oif != @live drop
//!       icmpv6 type nd-neighbor-solicit ip6 saddr    @ours6 oif != @live drop
//!     }
//!     chain ingress { type filter hook ingress device "eth0" priority 0; policy accept;
//!       arp operation request arp daddr ip @ours4 iif != @live drop
//!       icmpv6 type nd-neighbor-solicit icmpv6 taddr @ours6 iif != @live drop
//!     }
//!     chain others { type filter hook ingress devices = { "eth1" } priority 0; policy accept;
//!       # the same two rules, with the index of eth0 in place of iif
//!     }
//!   }
//! ```
//!
//! The chain `others` exists where the node has other interfaces on the same network: with `arp_ignore=0` the kernel answers
//! on all of them.
//!
//! `live` has at most one element, the interface, which expires after the last hello. The rules add it when a hello
//! leaves, so the VIPs of a process that was killed or paused are silenced without any action of its own.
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
//!       arp saddr ip @ours4                                delete @live { iif }
//!       icmpv6 type nd-neighbor-advert icmpv6 taddr @ours6 delete @live { iif }
//! ```

use crate::ethernet::EtherType;
use crate::nftables::{
    Batch, Chain, Element, ElementLifetime, Expression, HeaderBase, Hook, KeyType, MetaKey, Set,
    TableName, payload,
};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use types::hello_message::BootId;

/// Maximum number of addresses in one transaction of [`add_addresses`] or [`remove_addresses`]: each address occurs up to three times,
/// and the batch must fit into the default socket buffer (208 KiB).
pub const MAX_ADDRESSES: usize = 500;

/// The interface, while hellos are sent. Expired elements take up space until the kernel removes them, once per second.
const LIVE_SET: Set = Set {
    name: "live",
    id: 1,
    key: KeyType::InterfaceIndex,
    lifetime: ElementLifetime::SharedTimeout { size: 64 },
};
const VIPS4_SET: Set =
    Set { name: "ours4", id: 2, key: KeyType::Ipv4, lifetime: ElementLifetime::TimeoutPerElement };
const VIPS6_SET: Set =
    Set { name: "ours6", id: 3, key: KeyType::Ipv6, lifetime: ElementLifetime::TimeoutPerElement };

const EGRESS: Chain = Chain { name: "egress", hook: Hook::Egress };
const INGRESS: Chain = Chain { name: "ingress", hook: Hook::Ingress };
const OTHERS: Chain = Chain { name: "others", hook: Hook::Ingress };

/// Chains of the fence and their number of rules, as [`install`] installs them; the last one only beside other interfaces.
pub const CHAINS: [(&str, u32); 3] = [(EGRESS.name, 4), (INGRESS.name, 2), (OTHERS.name, 2)];

/// Other interfaces of this node on the network of the interface with the fence.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OtherInterfaces {
    /// Kernel index of the interface with the fence.
    pub fenced_index: u32,
    /// Names of the others.
    pub names: Vec<String>,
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
    others: &OtherInterfaces,
    hello: &HelloMatch,
    timeout: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let egress = [vec![open_at_hello(hello)], egress_rules().to_vec()].concat();
    let table = create_table(name, others, timeout, (&egress, &ingress_rules(input_interface)));
    add_initial_addresses(table, name, addresses, lifetime)
}

/// Replaces the fence by one that stays open for `duration` although no hellos are sent: the process restarts. It closes
/// at once when another host is heard with one of the addresses. `index` is the kernel's index of the interface.
#[must_use]
pub fn leave_open(
    name: &TableName,
    others: &OtherInterfaces,
    index: u32,
    duration: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let ingress = [close_when_heard().to_vec(), ingress_rules(input_interface).to_vec()].concat();
    let table = create_table(name, others, duration, (&egress_rules(), &ingress));
    let table = hold_open(table, name, index, duration);
    add_initial_addresses(table, name, addresses, lifetime)
}

/// Lets the fence that `batch` installs begin open, for `duration`.
#[must_use]
pub fn hold_open(batch: Batch, name: &TableName, index: u32, duration: Duration) -> Batch {
    let interface = [Element::from_interface_index(index)];
    batch.add_elements(name.table(), &LIVE_SET, &interface, Some(duration))
}

/// Creates the table, in place of an existing one, with its rules for sent and received frames.
fn create_table(
    name: &TableName,
    others: &OtherInterfaces,
    timeout: Duration,
    (egress, ingress): (&[Vec<Expression>], &[Vec<Expression>]),
) -> Batch {
    let table = name.table();
    // Add first, because only a table that exists can be deleted.
    let with_table = Batch::default().add_table(table).delete_table(table).add_table(table);
    let sets = [&LIVE_SET, &VIPS4_SET, &VIPS6_SET];
    let with_sets =
        sets.into_iter().fold(with_table, |batch, set| batch.add_set(table, set, Some(timeout)));
    let with_chains = [&EGRESS, &INGRESS]
        .into_iter()
        .fold(with_sets, |batch, chain| batch.add_chain(table, chain, &[name.interface()]));
    let with_egress =
        egress.iter().fold(with_chains, |batch, rule| batch.add_rule(table, EGRESS.name, rule));
    let with_ingress =
        ingress.iter().fold(with_egress, |batch, rule| batch.add_rule(table, INGRESS.name, rule));
    let devices: Vec<&str> = others.names.iter().map(String::as_str).collect();
    if devices.is_empty() {
        return with_ingress;
    }
    let fenced_index = || Expression::Immediate(others.fenced_index.to_ne_bytes().to_vec());
    let with_others = with_ingress.add_chain(table, &OTHERS, &devices);
    ingress_rules(fenced_index)
        .iter()
        .fold(with_others, |batch, rule| batch.add_rule(table, OTHERS.name, rule))
}

fn add_initial_addresses(
    batch: Batch,
    name: &TableName,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    group_by_set(addresses).into_iter().fold(batch, |batch, (set, addresses)| {
        batch.add_elements(name.table(), set, &addresses, Some(lifetime))
    })
}

/// Adds `addresses` to the fence, or renews them, for `lifetime` from now.
///
/// Before Linux 6.12, adding an existing element does not renew it, and deleting a missing element fails on every
/// version. Adding, deleting and adding again works in all cases, and packets only see the final state.
#[must_use]
pub fn add_addresses(name: &TableName, addresses: &[IpAddr], lifetime: Duration) -> Batch {
    group_by_set(addresses).into_iter().fold(Batch::default(), |batch, (set, addresses)| {
        delete_if_present(batch, name, set, &addresses).add_elements(
            name.table(),
            set,
            &addresses,
            Some(lifetime),
        )
    })
}

/// Removes `addresses` from the fence; missing ones are no error.
#[must_use]
pub fn remove_addresses(name: &TableName, addresses: &[IpAddr]) -> Batch {
    group_by_set(addresses).into_iter().fold(Batch::default(), |batch, (set, addresses)| {
        delete_if_present(batch, name, set, &addresses)
    })
}

fn delete_if_present(batch: Batch, name: &TableName, set: &Set, addresses: &[Element]) -> Batch {
    batch.add_elements(name.table(), set, addresses, None).delete_elements(
        name.table(),
        set,
        addresses,
    )
}

/// Groups addresses by set, without duplicates; sets without addresses are left out.
fn group_by_set(addresses: &[IpAddr]) -> Vec<(&'static Set, Vec<Element>)> {
    let all: BTreeSet<IpAddr> = addresses.iter().copied().collect();
    let (ipv4, ipv6): (Vec<_>, Vec<_>) = all.into_iter().partition(IpAddr::is_ipv4);
    let elements =
        |ips: Vec<IpAddr>| ips.into_iter().map(Element::from_address).collect::<Vec<_>>();
    let both = [(&VIPS4_SET, elements(ipv4)), (&VIPS6_SET, elements(ipv6))];
    both.into_iter().filter(|(_, addresses)| !addresses.is_empty()).collect()
}

const fn input_interface() -> Expression {
    Expression::MetaKey(MetaKey::InputInterface)
}

/// Rule that opens the fence when a hello of this process leaves.
fn open_at_hello(hello: &HelloMatch) -> Vec<Expression> {
    let output = Expression::MetaKey(MetaKey::OutputInterface);
    [match_own_hello(hello), vec![output, Expression::Update(&LIVE_SET)]].concat()
}

/// Rules that close the fence when another host is heard with one of the addresses.
fn close_when_heard() -> [Vec<Expression>; 2] {
    use Expression::{InSet, Remove};
    let close = || vec![input_interface(), Remove(&LIVE_SET)];
    let sender = vec![payload(HeaderBase::Network, 14, 4), InSet(&VIPS4_SET)];
    let target = vec![payload(HeaderBase::Transport, 8, 16), InSet(&VIPS6_SET)];
    [
        [match_ether_type(EtherType::ARP), sender, close()].concat(),
        [match_neighbor_discovery(NEIGHBOR_ADVERTISEMENT), target, close()].concat(),
    ]
}

/// Rules for sent frames.
fn egress_rules() -> [Vec<Expression>; 3] {
    use Expression::InSet;
    let match_vip =
        |kind, address| [match_neighbor_discovery(kind), address, vec![InSet(&VIPS6_SET)]].concat();
    // Offsets in the headers: see [`crate::arp`] and [`crate::ndp`], and RFC 8200 section 3 for the IPv6 source
    // address.
    let target = vec![payload(HeaderBase::Transport, 8, 16)];
    let source = vec![payload(HeaderBase::Network, 8, 16)];
    let arp = [
        match_ether_type(EtherType::ARP),
        vec![payload(HeaderBase::Network, 14, 4), InSet(&VIPS4_SET)],
    ]
    .concat();
    let output = || Expression::MetaKey(MetaKey::OutputInterface);
    [
        [arp, drop_unless_live(output())].concat(),
        [match_vip(NEIGHBOR_ADVERTISEMENT, target), drop_unless_live(output())].concat(),
        [match_vip(NEIGHBOR_SOLICITATION, source), drop_unless_live(output())].concat(),
    ]
}

/// Rules for received frames; `interface` loads the index of the interface that has to be in the set.
fn ingress_rules(interface: impl Fn() -> Expression) -> [Vec<Expression>; 2] {
    use Expression::{Equal, InSet};
    let arp_request = vec![
        payload(HeaderBase::Network, 6, 2),
        Equal(vec![0, 1]),
        payload(HeaderBase::Network, 24, 4),
        InSet(&VIPS4_SET),
    ];
    let target = vec![payload(HeaderBase::Transport, 8, 16), InSet(&VIPS6_SET)];
    [
        [match_ether_type(EtherType::ARP), arp_request, drop_unless_live(interface())].concat(),
        [match_neighbor_discovery(NEIGHBOR_SOLICITATION), target, drop_unless_live(interface())]
            .concat(),
    ]
}

/// ICMPv6 types, RFC 4861 sections 4.3 and 4.4.
pub(super) const NEIGHBOR_SOLICITATION: u8 = 135;
pub(super) const NEIGHBOR_ADVERTISEMENT: u8 = 136;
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

pub(super) fn match_neighbor_discovery(kind: u8) -> Vec<Expression> {
    let mut rule = match_ether_type(EtherType::IPV6);
    rule.extend(match_bytes(Expression::MetaKey(MetaKey::Transport), &[ICMPV6]));
    rule.extend(match_bytes(payload(HeaderBase::Transport, 0, 1), &[kind]));
    rule
}

pub(super) fn match_ether_type(ether_type: EtherType) -> Vec<Expression> {
    match_bytes(Expression::MetaKey(MetaKey::Protocol), &ether_type.0.to_be_bytes()).to_vec()
}

fn drop_unless_live(interface: Expression) -> Vec<Expression> {
    vec![interface, Expression::NotInSet(&LIVE_SET), Expression::Drop]
}

fn match_bytes(loaded: Expression, octets: &[u8]) -> [Expression; 2] {
    [loaded, Expression::Equal(octets.to_vec())]
}

#[cfg(test)]
mod tests;
