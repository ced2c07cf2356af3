//! Forwarding table: sends TCP segments and ICMP errors of connections that this node does not know to the next node that
//! may know them.
//!
//! ```text
//!   table ip kube-vip.forward.a-svc/eth0 {
//!     set to_192.0.2.12 { type ipv4_addr; flags timeout; }     # VIPs; one set, counter and chain for each next hop
//!     set next_hops     { type ipv4_addr; flags timeout; }     # these two are only read by the next process
//!     set former        { type ipv4_addr; flags timeout; }
//!     chain prerouting { type filter hook prerouting priority mangle; policy accept;
//!       ip ttl < 30 meta l4proto tcp ip ttl > 5 counter name "received"
//!       ct state ! invalid,new accept
//!       tcp flags ! syn goto unknown
//!       icmp type destination-unreachable goto unknown         # and the other errors
//!     }
//!     chain unknown { ip daddr @to_192.0.2.12 goto to_192.0.2.12 }
//!     chain to_192.0.2.12 {
//!       ip ttl < 7 goto not_found                              # 18 on the last node of the ring
//!       limit rate over 200000/second burst 100000 packets drop
//!       ip ttl > 30 ip ttl set 30                              # 18 on the last node of the ring
//!       meta l4proto tcp counter name "to_192.0.2.12"
//!       dup to 192.0.2.12 device "eth0" drop
//!     }
//!     chain not_found { meta l4proto tcp reject with tcp reset }
//!   }
//! ```
//!
//! The chain runs after conntrack has looked the packet up, and before kube-proxy translates its destination. `dup` sends
//! an untracked copy straight to the neighbor, with the TTL lowered by one, so no route and no NAT rule has a say.
//!
//! The TTL tells whether a packet has passed the last node of the ring before: when it gets there again, every node has
//! seen it. No rule raises a TTL, so no packet circles, whatever the tables of other nodes say.

use crate::forwarding::rules::ForwardingRules;
use crate::model::forwarding_advert::MAX_RING_NODES;
use crate::wire::nftables::Expression::{
    self, Accept, AtRegisterOffset, ConntrackState, Count, Drop, Duplicate, Equal, Goto, Greater,
    Immediate, InNamedSet, Less, Mask, NotEqual, OverRate, RejectWithReset, WriteHeaderByte,
};
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, HeaderBase, KeyType, MetaKey, Set, TableName, payload,
};
use std::net::IpAddr;
use std::time::Duration;
use types::address::Family;

/// Name of the set of all next hops.
pub const NEXT_HOPS_SET: &str = "next_hops";
/// Name of the set of VIPs that this node may have connections of, and does not own once this process has ended.
pub const FORMER_SET: &str = "former";
/// Name of the counter of TCP segments that other nodes have forwarded to this one.
pub const RECEIVED_COUNTER: &str = "received";

const PREROUTING_CHAIN: &str = "prerouting";
const UNKNOWN_CHAIN: &str = "unknown";
const NOT_FOUND_CHAIN: &str = "not_found";
/// `NF_IP_PRI_MANGLE`.
const PRIORITY: i32 = -150;

/// Lowest TTL of a forwarded packet: enough for the way from a node to a pod.
const MIN_TTL: u8 = 6;
/// Packets that have passed the last node of the ring have a TTL below this.
const SECOND_ROUND_TTL: u8 = MIN_TTL + MAX_RING_NODES;
/// All forwarded packets have a TTL below this, and hardly any packet of a client has.
const FIRST_ROUND_TTL: u8 = SECOND_ROUND_TTL + MAX_RING_NODES;
/// Limit of the packets a second to one next hop, so that a flood of forged segments is not multiplied without bound.
const MAX_RATE: u32 = 200_000;
/// Limit of elements in one transaction: each has up to 40 bytes, and the batch must fit into the socket buffer.
const MAX_ELEMENTS_PER_BATCH: usize = 4_000;

const TCP: u8 = 6;
const TCP_FLAGS_OFFSET: u8 = 13;
const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
/// Bits of `ct state`.
const STATE_INVALID: u32 = 1;
const STATE_NEW: u32 = 8;

/// Differences between IPv4 (RFC 791 section 3.1, RFC 792) and IPv6 (RFC 8200 section 3, RFC 4443 section 2.1).
struct IpHeader {
    key: KeyType,
    destination: Expression,
    ttl_offset: u8,
    checksum_offset: Option<u8>,
    icmp: u8,
    icmp_errors: &'static [u8],
}

impl IpHeader {
    const fn of(family: Family) -> Self {
        match family {
            Family::V4 => Self {
                key: KeyType::Ipv4,
                destination: payload(HeaderBase::Network, 16, 4),
                ttl_offset: 8,
                checksum_offset: Some(10),
                icmp: 1,
                icmp_errors: &[3, 11, 12],
            },
            Family::V6 => Self {
                key: KeyType::Ipv6,
                destination: payload(HeaderBase::Network, 24, 16),
                ttl_offset: 7,
                checksum_offset: None,
                icmp: 58,
                icmp_errors: &[1, 2, 3, 4],
            },
        }
    }

    const fn ttl(&self) -> Expression {
        payload(HeaderBase::Network, self.ttl_offset, 1)
    }
}

/// Returns the name of the set, the counter and the chain of `next_hop`; `nft` reads no names with colons.
#[must_use]
pub fn next_hop_name(next_hop: IpAddr) -> String {
    format!("to_{next_hop}").replace(':', "_")
}

/// Returns the lowest TTL of packets that a node forwards, and the value that it lowers a higher TTL to.
#[must_use]
pub const fn ttl_limits(wraps_around: bool) -> (u8, u8) {
    if wraps_around { (SECOND_ROUND_TTL, SECOND_ROUND_TTL) } else { (MIN_TTL + 1, FIRST_ROUND_TTL) }
}

/// Removes the table, if there is one.
#[must_use]
pub fn remove(name: &TableName, family: Family) -> Batch {
    Batch::new(family.into()).delete_table_if_present(name.table())
}

/// Installs the part of `rules` that is for `family`. The table takes effect with the last batch, and forwards nothing
/// after `lifetime`. `tcp_loose` is the kernel's `nf_conntrack_tcp_loose`.
#[must_use]
pub fn install(
    name: &TableName,
    family: Family,
    rules: &ForwardingRules,
    lifetime: Duration,
    tcp_loose: bool,
) -> Vec<Batch> {
    let table = name.table();
    let mut with_sets = remove(name, family).add_table(table);
    let mut with_elements = Vec::new();
    for (id, (name, addresses)) in (1..).zip(sets(family, rules)) {
        let key = IpHeader::of(family).key;
        let set = Set { name, id, key, lifetime: ElementLifetime::TimeoutPerElement };
        with_sets = with_sets.add_set(table, &set, None);
        let elements: Vec<_> = addresses.into_iter().map(Element::from_address).collect();
        with_elements.extend(elements.chunks(MAX_ELEMENTS_PER_BATCH).map(|chunk| {
            Batch::new(family.into()).add_elements(table, &set, chunk, Some(lifetime))
        }));
    }
    [with_sets]
        .into_iter()
        .chain(with_elements)
        .chain([add_chains(table, family, rules, tcp_loose)])
        .collect()
}

/// Returns name and elements of each set.
fn sets(family: Family, rules: &ForwardingRules) -> Vec<(String, Vec<IpAddr>)> {
    let next_hops = rules.next_hops.iter().filter(|(ip, _)| Family::of(**ip) == family);
    let former = rules.former.keys().chain(rules.routed_here.iter().flatten());
    let former = former.filter(|vip| vip.family() == family).map(|vip| vip.ip());
    let mut sets = vec![
        (NEXT_HOPS_SET.to_owned(), next_hops.clone().map(|(ip, _)| *ip).collect()),
        (FORMER_SET.to_owned(), former.collect()),
    ];
    sets.extend(
        next_hops.map(|(ip, vips)| (next_hop_name(*ip), vips.iter().map(|vip| vip.ip()).collect())),
    );
    sets
}

fn add_chains(table: &str, family: Family, rules: &ForwardingRules, tcp_loose: bool) -> Batch {
    let header = IpHeader::of(family);
    let mut batch = Batch::new(family.into())
        .add_counter(table, RECEIVED_COUNTER)
        .add_prerouting_chain(table, PREROUTING_CHAIN, PRIORITY)
        .add_regular_chain(table, UNKNOWN_CHAIN)
        .add_regular_chain(table, NOT_FOUND_CHAIN)
        .add_rule(table, NOT_FOUND_CHAIN, &reset_rule(rules));
    for rule in prerouting_rules(&header) {
        batch = batch.add_rule(table, PREROUTING_CHAIN, &rule);
    }
    if tcp_loose && rules.routed_here.is_some() {
        batch = batch.add_rule(table, UNKNOWN_CHAIN, &out_of_window_rule());
    }
    for next_hop in rules.next_hops.keys().filter(|ip| Family::of(**ip) == family) {
        let name = next_hop_name(*next_hop);
        batch = batch.add_counter(table, &name).add_regular_chain(table, &name);
        for rule in next_hop_rules(&header, *next_hop, rules) {
            batch = batch.add_rule(table, &name, &rule);
        }
        let select = [header.destination.clone(), InNamedSet(name.clone()), Goto(name)];
        batch = batch.add_rule(table, UNKNOWN_CHAIN, &select);
    }
    batch
}

fn prerouting_rules(header: &IpHeader) -> Vec<Vec<Expression>> {
    // `nft` prints two comparisons in a row as a range that it cannot read back, so the protocol stands between them.
    let count =
        for_protocol(TCP, [header.ttl(), Greater(MIN_TTL - 1), Count(RECEIVED_COUNTER.to_owned())]);
    let unknown_states = Mask((STATE_INVALID | STATE_NEW).to_ne_bytes().to_vec());
    let tcp_flags = payload(HeaderBase::Transport, TCP_FLAGS_OFFSET, 1);
    let to_unknown = || Goto(UNKNOWN_CHAIN.to_owned());
    let mut rules = vec![
        [vec![header.ttl(), Less(FIRST_ROUND_TTL)], count].concat(),
        vec![ConntrackState, unknown_states, Equal(vec![0; 4]), Accept],
        for_protocol(TCP, [tcp_flags, Mask(vec![SYN]), Equal(vec![0]), to_unknown()]),
    ];
    rules.extend(header.icmp_errors.iter().map(|kind| {
        for_protocol(
            header.icmp,
            [payload(HeaderBase::Transport, 0, 1), Equal(vec![*kind]), to_unknown()],
        )
    }));
    rules
}

fn next_hop_rules(
    header: &IpHeader,
    next_hop: IpAddr,
    rules: &ForwardingRules,
) -> [Vec<Expression>; 5] {
    let (lowest, highest) = ttl_limits(rules.wraps_around(next_hop));
    let write_ttl = WriteHeaderByte { offset: header.ttl_offset, checksum: header.checksum_offset };
    let address = Immediate(Element::from_address(next_hop).0);
    let interface = Box::new(Immediate(Element::from_interface_index(rules.interface_index).0));
    [
        vec![header.ttl(), Less(lowest), Goto(NOT_FOUND_CHAIN.to_owned())],
        vec![OverRate(MAX_RATE), Drop],
        vec![header.ttl(), Greater(highest), Immediate(vec![highest]), write_ttl],
        for_protocol(TCP, [Count(next_hop_name(next_hop))]),
        vec![address, AtRegisterOffset { offset: 16, load: interface }, Duplicate, Drop],
    ]
}

/// Leaves segments alone that are outside of the window of a connection that this node knows: no other node knows it, and
/// the last one would reset it. With `nf_conntrack_tcp_loose`, those of unknown connections are new unless they end it.
fn out_of_window_rule() -> Vec<Expression> {
    let tcp_flags = payload(HeaderBase::Transport, TCP_FLAGS_OFFSET, 1);
    [
        has_state(STATE_INVALID),
        for_protocol(TCP, [tcp_flags, Mask(vec![FIN | RST]), Equal(vec![0]), Accept]),
    ]
    .concat()
}

fn has_state(state: u32) -> Vec<Expression> {
    vec![ConntrackState, Mask(state.to_ne_bytes().to_vec()), NotEqual(vec![0; 4])]
}

/// Resets connections that no node knows. An invalid segment may belong to a live connection; it gets a reset only in
/// layer 2 mode, where the owner's TCP would send one without the table, too.
fn reset_rule(rules: &ForwardingRules) -> Vec<Expression> {
    let reset = for_protocol(TCP, [RejectWithReset]);
    if rules.routed_here.is_none() {
        return reset;
    }
    [has_state(STATE_NEW), reset].concat()
}

fn for_protocol(protocol: u8, rest: impl IntoIterator<Item = Expression>) -> Vec<Expression> {
    [Expression::MetaKey(MetaKey::Transport), Equal(vec![protocol])]
        .into_iter()
        .chain(rest)
        .collect()
}
