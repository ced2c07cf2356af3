//! Port filter: an nftables table on one interface that drops traffic to VIPs on ports that no Service has.
//!
//! ```text
//!   table netdev kube-vip.ports-svc/eth0 {
//!     set guarded4 { type ipv4_addr; }
//!     set guarded6 { type ipv6_addr; }
//!     set allowed4 { type ipv4_addr . inet_proto . inet_service; }
//!     set allowed6 { type ipv6_addr . inet_proto . inet_service; }
//!     chain ingress { type filter hook ingress device "eth0" priority 0; policy accept;
//!       ip daddr != @guarded4 accept
//!       ip frag-off & 0x1fff != 0 accept
//!       meta protocol ip meta l4proto icmp accept
//!       ip daddr . meta l4proto . th dport @allowed4 accept
//!       ip daddr @guarded4 drop
//!       ip6 daddr != @guarded6 accept
//!       frag frag-off != 0 accept
//!       meta protocol ip6 meta l4proto ipv6-icmp accept
//!       ip6 daddr . meta l4proto . th dport @allowed6 accept
//!       ip6 daddr @guarded6 drop
//!     }
//!   }
//! ```
//!
//! The chain runs before the node's own network stack, so it sees the addresses that clients use, before kube-proxy
//! translates them. Packets whose port is unknown are dropped: first fragments without the ports, and protocols without
//! ports. Later fragments are accepted, because they are useless without the first one. The filter is stateless, so
//! replies to connections that this node opens from a VIP are dropped, too.

use crate::wire::ethernet::EtherType;
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Expression, HeaderBase, Hook, KeyType, MetaKey, Set,
    TableName, payload,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{Protocol, ServicePort};

/// Filtered addresses, each with its allowed ports.
pub type AllowedPorts = BTreeMap<IpAddr, Arc<BTreeSet<ServicePort>>>;

/// Maximum number of elements in one transaction. Each has at most 36 bytes, and the batch must fit into the default
/// socket buffer, for which the kernel allows twice 208 KiB.
pub const MAX_ELEMENTS_PER_BATCH: usize = 8_000;

const GUARDED4_SET: Set =
    Set { name: "guarded4", id: 1, key: KeyType::Ipv4, lifetime: ElementLifetime::Permanent };
const GUARDED6_SET: Set =
    Set { name: "guarded6", id: 2, key: KeyType::Ipv6, lifetime: ElementLifetime::Permanent };
const ALLOWED4_SET: Set =
    Set { name: "allowed4", id: 3, key: KeyType::Ipv4Port, lifetime: ElementLifetime::Permanent };
const ALLOWED6_SET: Set =
    Set { name: "allowed6", id: 4, key: KeyType::Ipv6Port, lifetime: ElementLifetime::Permanent };

/// The filtered addresses of a process that restarts: they expire if no other process replaces the table.
const EXPIRING4_SET: Set = Set { lifetime: ElementLifetime::TimeoutPerElement, ..GUARDED4_SET };
const EXPIRING6_SET: Set = Set { lifetime: ElementLifetime::TimeoutPerElement, ..GUARDED6_SET };

const INGRESS: &str = "ingress";

/// Port of DHCP clients (RFC 2131 section 4.1), allowed on every address, as in kube-vip.
const DHCP_CLIENT_PORT: ServicePort = ServicePort { protocol: Protocol::Udp, port: 68 };

/// Installs the port filter, and replaces an existing one of this name. The first batch contains the table and up to
/// [`MAX_ELEMENTS_PER_BATCH`] elements; each further batch adds more addresses. With a `lifetime`, the filter ends after
/// that time by itself. Batches are encoded one by one, because all together can take tens of megabytes.
pub fn install(
    name: &TableName,
    allowed_ports: &AllowedPorts,
    lifetime: Option<Duration>,
) -> impl Iterator<Item = Batch> {
    let table = name.table();
    let mut chunks = split_chunks(allowed_ports).into_iter();
    let empty_table = empty_table(name, lifetime);
    let first = add_chunk(empty_table, table, &chunks.next().unwrap_or_default(), lifetime);
    let further = chunks.map(move |chunk| add_chunk(Batch::default(), table, &chunk, lifetime));
    std::iter::once(first).chain(further)
}

/// Returns the batch that creates the table with empty sets.
fn empty_table(name: &TableName, lifetime: Option<Duration>) -> Batch {
    let table = name.table();
    let with_table = Batch::default().delete_table_if_present(table).add_table(table);
    let [guarded4, guarded6] = match lifetime {
        Some(_) => [&EXPIRING4_SET, &EXPIRING6_SET],
        None => [&GUARDED4_SET, &GUARDED6_SET],
    };
    let sets = [guarded4, guarded6, &ALLOWED4_SET, &ALLOWED6_SET];
    let with_sets = sets.into_iter().fold(with_table, |batch, set| batch.add_set(table, set, None));
    let with_chain = with_sets.add_chain(table, INGRESS, Hook::Ingress, name.interface());
    let rules = FAMILIES.iter().flat_map(rules);
    rules.fold(with_chain, |batch, rule| batch.add_rule(table, INGRESS, &rule))
}

type Chunk<'a> = Vec<(&'a IpAddr, &'a Arc<BTreeSet<ServicePort>>)>;

/// Splits `guarded` into parts that fit into one transaction each; all ports of an address are in the same part.
fn split_chunks(allowed_ports: &AllowedPorts) -> Vec<Chunk<'_>> {
    let mut chunks: Vec<Chunk<'_>> = Vec::new();
    let mut remaining = 0_usize;
    for (ip, ports) in allowed_ports {
        // One for the address itself, and one for the DHCP port.
        let elements = ports.len().saturating_add(2);
        match chunks.last_mut().filter(|_| elements <= remaining) {
            Some(chunk) => {
                chunk.push((ip, ports));
                remaining = remaining.saturating_sub(elements);
            }
            None => {
                chunks.push(vec![(ip, ports)]);
                remaining = MAX_ELEMENTS_PER_BATCH.saturating_sub(elements);
            }
        }
    }
    chunks
}

fn add_chunk(batch: Batch, table: &str, chunk: &Chunk<'_>, lifetime: Option<Duration>) -> Batch {
    FAMILIES.iter().fold(batch, |batch, family| {
        let in_family = chunk.iter().filter(|(ip, _)| ip.is_ipv4() == family.is_ipv4());
        let (mut addresses, mut allowed) = (Vec::new(), Vec::new());
        for (ip, ports) in in_family {
            addresses.push(Element::from_address(**ip));
            let open: BTreeSet<_> = ports.iter().chain([&DHCP_CLIENT_PORT]).collect();
            let open = open
                .iter()
                .map(|it| Element::with_port(**ip, protocol_number(it.protocol), it.port));
            allowed.extend(open);
        }
        let with_addresses = batch.add_elements(table, family.guarded_set, &addresses, lifetime);
        with_addresses.add_elements(table, family.allowed_set, &allowed, None)
    })
}

/// Returns the IP protocol number.
const fn protocol_number(protocol: Protocol) -> u8 {
    match protocol {
        Protocol::Tcp => 6,
        Protocol::Udp => 17,
        Protocol::Sctp => 132,
    }
}

/// Differences between the rules for IPv4 and IPv6.
struct FamilyRules {
    ether_type: EtherType,
    guarded_set: &'static Set,
    allowed_set: &'static Set,
    icmp: u8,
    /// Offset and length in bytes of the destination address (RFC 791 section 3.1, RFC 8200 section 3).
    destination: (u8, u8),
}

const FAMILIES: [FamilyRules; 2] = [
    FamilyRules {
        ether_type: EtherType::IPV4,
        guarded_set: &GUARDED4_SET,
        allowed_set: &ALLOWED4_SET,
        icmp: 1,
        destination: (16, 4),
    },
    FamilyRules {
        ether_type: EtherType::IPV6,
        guarded_set: &GUARDED6_SET,
        allowed_set: &ALLOWED6_SET,
        icmp: 58,
        destination: (24, 16),
    },
];

impl FamilyRules {
    fn is_ipv4(&self) -> bool {
        self.ether_type == EtherType::IPV4
    }

    /// Loads the fragment offset, which is not zero in all fragments but the first.
    fn load_fragment_offset(&self) -> [Expression; 2] {
        if self.is_ipv4() {
            let flags_and_offset = payload(HeaderBase::Network, 6, 2);
            [flags_and_offset, Expression::Mask(vec![0x1f, 0xff])]
        } else {
            // RFC 8200 section 4.5: the fragment header.
            let offset_and_flags = Expression::ExtensionHeader { header: 44, offset: 2, length: 2 };
            [offset_and_flags, Expression::Mask(vec![0xff, 0xf8])]
        }
    }
}

fn rules(family: &FamilyRules) -> [Vec<Expression>; 5] {
    use Expression::{Accept, Drop, Equal, InSet, NotEqual, NotInSet};
    let (offset, length) = family.destination;
    let destination = || payload(HeaderBase::Network, offset, length);
    let at_register = |offset, load| Expression::AtRegisterOffset { offset, load: Box::new(load) };
    let length = u32::from(length);
    let transport = at_register(length, Expression::MetaKey(MetaKey::Transport));
    let port = at_register(length.saturating_add(4), payload(HeaderBase::Transport, 2, 2));
    let rule = |steps: Vec<Expression>| {
        let ether_type = Equal(family.ether_type.0.to_be_bytes().to_vec());
        [vec![Expression::MetaKey(MetaKey::Protocol), ether_type], steps].concat()
    };
    let [place, mask] = family.load_fragment_offset();
    [
        rule(vec![destination(), NotInSet(family.guarded_set), Accept]),
        rule(vec![place, mask, NotEqual(vec![0, 0]), Accept]),
        rule(vec![Expression::MetaKey(MetaKey::Transport), Equal(vec![family.icmp]), Accept]),
        rule(vec![destination(), transport, port, InSet(family.allowed_set), Accept]),
        rule(vec![destination(), InSet(family.guarded_set), Drop]),
    ]
}

#[cfg(test)]
mod tests;
