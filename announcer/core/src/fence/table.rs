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
//! A process that restarts leaves another version of the table behind ([`leave_open_batch`]). It has no rule for hellos: the
//! element of `live` lasts until the next process is there, and goes when another host is heard with an address:
//!
//! ```text
//!       arp saddr ip @ours4                      delete @live { iif & 0 }
//!       <neighbor advertisement> <target> @ours6 delete @live { iif & 0 }
//! ```
//!
//! The fence of a running process has two such rules for announcements, so that it can be replaced early when it was killed. There they hold only
//! while the set `recent` is empty, which each hello fills for a shorter time: a running owner has to defend its addresses.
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
use crate::wire::nftables::rule::{
    ARP_DADDR_IP, ARP_OPERATION, ARP_SADDR_IP, Field, ICMP_TYPE, IIF, IP_TTL, IP6_SADDR, ND_TARGET,
    OIF, Rule, nh, th,
};
use crate::wire::nftables::uapi::{
    ARPOP_REQUEST, IPPROTO_ICMPV6, ND_NEIGHBOR_ADVERT, ND_NEIGHBOR_SOLICIT, NF_ARP_OUT,
    NF_INET_LOCAL_OUT,
};
use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Hook, KeyType, Set, TableFamily, TableName,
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
/// The same for [`recent_time`].
const RECENT_SET: Set = Set { name: "recent", id: 6, ..LIVE_SET };
const VIPS4_SET: Set = Set::expiring("ours4", 2, KeyType::Ipv4);
const VIPS6_SET: Set = Set::expiring("ours6", 3, KeyType::RawIpv6);
/// The same addresses in the tables of the families `arp` and `ip6`.
const SENDERS4_SET: Set = Set { id: 4, ..VIPS4_SET };
const SENDERS6_SET: Set = Set { id: 5, key: KeyType::Ipv6, ..VIPS6_SET };

/// The key of [`LIVE_SET`] for received and for sent frames. Old kernels load an interface only if the packet has it.
pub(crate) const IIF_AND_0: Field = IIF.and(&[0; 4]);
const OIF_AND_0: Field = OIF.and(&[0; 4]);

const UDP_HEADER_LENGTH: u8 = 8;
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
    /// Whether the kernel lets a rule close the fence.
    pub can_close: bool,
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
    rules: Vec<Rule>,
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

/// Returns the silence after which a fence with this `timeout` yields to another host. That is more than a hello interval, and
/// less than another node needs to find that nothing serves here.
#[must_use]
pub fn recent_time(timeout: Duration) -> Duration {
    (timeout / 7).max(Duration::from_millis(500))
}

/// Installs the fence, and replaces an existing one of this name. It is closed until the first hello; each hello opens
/// it for `timeout`. It covers `addresses` for `lifetime`.
#[must_use]
pub fn install_batch(
    name: &TableName,
    layout: &Layout,
    hello: &HelloMatch,
    timeout: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let tables = create_tables(name, layout, timeout, &chains(name, layout, Some(hello)));
    tables.and(add_elements(name, layout, addresses, lifetime))
}

/// Replaces the fence by one that stays open for `duration` although no hellos are sent: the process restarts. It closes
/// at once when another host is heard with one of the addresses.
#[must_use]
pub fn leave_open_batch(
    name: &TableName,
    layout: &Layout,
    duration: Duration,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    let tables = create_tables(name, layout, duration, &chains(name, layout, None));
    tables.and(hold_open_batch(name, duration)).and(add_elements(name, layout, addresses, lifetime))
}

/// Opens the fence for `duration`.
#[must_use]
pub fn hold_open_batch(name: &TableName, duration: Duration) -> Batch {
    let zero = [Element(vec![0; 4])];
    Batch::new(TableFamily::Netdev, name.table()).add_elements(&LIVE_SET, &zero, Some(duration))
}

/// Opens the fence for `duration`, also if it is open already: its elements are deleted and added again, as in
/// [`add_addresses`]. No other host closes the fence meanwhile.
#[must_use]
pub fn reopen_batch(name: &TableName, layout: &Layout, duration: Duration) -> Batch {
    let zero = [Element(vec![0; 4])];
    let mut batch = Batch::new(TableFamily::Netdev, name.table());
    for set in sets_of_hellos(layout) {
        batch =
            batch.delete_elements_if_present(set, &zero).add_elements(set, &zero, Some(duration));
    }
    batch
}

/// Returns the sets that each hello fills.
const fn sets_of_hellos(layout: &Layout) -> &'static [Set<'static>] {
    if layout.can_close { &[LIVE_SET, RECENT_SET] } else { &[LIVE_SET] }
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
    let fill_sets = |rule: Rule, key| {
        sets_of_hellos(layout).iter().fold(rule, |rule, set| rule.update_set(set, key))
    };
    let mut chains = Vec::new();
    match (layout.without_egress, hello) {
        (None, _) => {
            let opening = hello.map(|hello| fill_sets(own_hello(hello), OIF_AND_0));
            let rules = opening.into_iter().chain(egress_rules()).collect();
            chains.push(chain("egress", Hook::Egress, name.interface(), rules));
        }
        (Some(WithoutEgress { index, .. }), Some(hello)) => {
            let rules = vec![fill_sets(own_keepalive(hello.boot, index), IIF_AND_0)];
            chains.push(chain("keepalive", Hook::Ingress, LOOPBACK, rules));
        }
        (Some(_), None) => {}
    }
    let mut rules = Vec::new();
    let advertisement = ndp_with_vip(ND_NEIGHBOR_ADVERT, ND_TARGET);
    let close = |rule: Rule| rule.delete_from_set(&LIVE_SET, IIF_AND_0);
    if hello.is_none() {
        rules.extend([arp_from_vip(), advertisement].map(close));
    } else if layout.can_close {
        // A former owner may send ordinary requests from the address.
        let announcement = arp_from_vip().in_set(ARP_DADDR_IP, &VIPS4_SET);
        rules.extend(
            [announcement, advertisement]
                .map(|rule| close(rule.not_in_set(IIF_AND_0, &RECENT_SET))),
        );
    }
    rules.extend(ingress_rules());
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
    let mut batch = Batch::new(TableFamily::Netdev, name.table()).replace_table();
    for set in [&LIVE_SET, &VIPS4_SET, &VIPS6_SET] {
        batch = batch.add_set(set, Some(timeout));
    }
    if layout.can_close {
        batch = batch.add_set(&RECENT_SET, Some(recent_time(timeout)));
    }
    for chain in chains {
        batch = batch.add_device_chain(&chain.name, chain.hook, &chain.device);
    }
    for chain in chains {
        batch = batch.add_rules(&chain.name, chain.rules.clone());
    }
    let senders = layout.without_egress.map(|node| sender_tables(name.table(), node));
    batch.and(senders.unwrap_or_default())
}

/// Creates the tables that replace a VIP as the sender of the kernel's requests, in place of existing ones.
pub(crate) fn sender_tables(table: &str, node: WithoutEgress) -> Batch {
    let arp = Rule::new()
        .eq(ARP_OPERATION, ARPOP_REQUEST.to_be_bytes())
        .in_set(ARP_SADDR_IP, &SENDERS4_SET)
        .set(ARP_SADDR_IP, node.ipv4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets());
    let ndp = Rule::new().icmpv6_type(ND_NEIGHBOR_SOLICIT).in_set(IP6_SADDR, &SENDERS6_SET);
    let ndp = match node.ipv6 {
        Some(ip) => ndp.set(IP6_SADDR, ip.octets()),
        None => ndp.drop(),
    };
    let create = |family: TableFamily, set, hook, rule| {
        let batch = Batch::new(family, table).replace_table().add_set(set, None);
        batch.add_base_chain("output", "filter", hook, 0).add_rules("output", [rule])
    };
    let arp = create(TableFamily::Arp, &SENDERS4_SET, NF_ARP_OUT, arp);
    arp.and(create(TableFamily::Ip6, &SENDERS6_SET, NF_INET_LOCAL_OUT, ndp))
}

/// Removes the tables that a fence has beside that of the family `netdev`.
#[must_use]
pub fn remove_sender_tables(name: &TableName, layout: &Layout) -> Batch {
    let families = layout.without_egress.iter().flat_map(|_| [TableFamily::Arp, TableFamily::Ip6]);
    let deletions =
        families.map(|family| Batch::new(family, name.table()).delete_table_if_present());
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
    for_each_set(name, layout, addresses, |batch, set, elements| {
        batch.delete_elements_if_present(set, elements).add_elements(set, elements, Some(lifetime))
    })
}

/// Removes `addresses` from the fence; missing ones are no error.
#[must_use]
pub fn remove_addresses(name: &TableName, layout: &Layout, addresses: &[IpAddr]) -> Batch {
    for_each_set(name, layout, addresses, Batch::delete_elements_if_present)
}

fn add_elements(
    name: &TableName,
    layout: &Layout,
    addresses: &[IpAddr],
    lifetime: Duration,
) -> Batch {
    for_each_set(name, layout, addresses, |batch, set, elements| {
        batch.add_elements(set, elements, Some(lifetime))
    })
}

/// Joins the requests that `change` makes for each set and those of `addresses` that belong into it, without duplicates.
fn for_each_set(
    name: &TableName,
    layout: &Layout,
    addresses: &[IpAddr],
    change: impl Fn(Batch, &Set, &[Element]) -> Batch,
) -> Batch {
    let all: BTreeSet<IpAddr> = addresses.iter().copied().collect();
    let [ipv4, ipv6] = [true, false].map(|is_ipv4| {
        let of_family = all.iter().filter(|ip| ip.is_ipv4() == is_ipv4);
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
    sets.into_iter().fold(Batch::default(), |all, (family, set, elements)| {
        all.and(change(Batch::new(family, name.table()), set, elements))
    })
}

/// Matches a hello of this process.
fn own_hello(hello: &HelloMatch) -> Rule {
    let boot_id = th(UDP_HEADER_LENGTH.saturating_add(hello.boot_offset), 8);
    Rule::new()
        .protocol(EtherType::IPV4)
        .eq(IP_TTL, [255])
        .udp_ports(hello.port, hello.port)
        .eq(boot_id, hello.boot.0.to_be_bytes())
}

/// Matches its [`keepalive_frame`].
fn own_keepalive(boot: BootId, index: u32) -> Rule {
    let payload = keepalive_payload(boot, index);
    Rule::new().protocol(KEEPALIVE).eq(nh(0, 12), payload)
}

/// Rules for sent frames.
fn egress_rules() -> [Rule; 3] {
    [
        arp_from_vip(),
        ndp_with_vip(ND_NEIGHBOR_ADVERT, ND_TARGET),
        ndp_with_vip(ND_NEIGHBOR_SOLICIT, IP6_SADDR),
    ]
    .map(|rule| rule.not_in_set(OIF_AND_0, &LIVE_SET).drop())
}

/// Rules for received frames.
fn ingress_rules() -> [Rule; 2] {
    let arp_for_vip = Rule::new()
        .protocol(EtherType::ARP)
        .eq(ARP_OPERATION, ARPOP_REQUEST.to_be_bytes())
        .in_set(ARP_DADDR_IP, &VIPS4_SET);
    [arp_for_vip, ndp_with_vip(ND_NEIGHBOR_SOLICIT, ND_TARGET)]
        .map(|rule| rule.not_in_set(IIF_AND_0, &LIVE_SET).drop())
}

fn arp_from_vip() -> Rule {
    Rule::new().protocol(EtherType::ARP).in_set(ARP_SADDR_IP, &VIPS4_SET)
}

/// The protocols are compared last: once `nft` knows them it prints the names of fields, which differ between its versions, and
/// does not read them again beside a set of another type.
fn ndp_with_vip(kind: u8, address: Field) -> Rule {
    let rule = Rule::new().eq(ICMP_TYPE, [kind]).in_set(address, &VIPS6_SET);
    rule.protocol(EtherType::IPV6).l4proto(IPPROTO_ICMPV6)
}

#[cfg(test)]
mod tests;
