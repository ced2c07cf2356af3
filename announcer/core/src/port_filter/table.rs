//! The table of the port filter, without its contents. Each set, and each rule with an address, has a twin for IPv6.
//!
//! ```text
//!   table inet kube-vip.ports.a-svc/all {
//!     set guarded4    { type ipv4_addr; flags timeout; }                           # addresses whose other ports are closed
//!     set allowed4    { type ipv4_addr . inet_proto . inet_service; }
//!     set restricted4 { type ipv4_addr; flags timeout; }                           # addresses of Services with source ranges
//!     map clients4    { type ipv4_addr . inet_proto . inet_service : verdict; }    # goto clients_…
//!     set reset4      { type ipv4_addr . inet_proto . inet_service; }              # TCP ports that admit no client
//!     set unconfirmed4 { type ipv4_addr; flags timeout; }                          # routed addresses that a node may still probe
//!     set uplinks     { type ifname; }
//!     chain prerouting { type filter hook prerouting priority -140;
//!       tcp flags & (syn | ack) != syn accept
//!       meta l4proto != tcp ct state established accept
//!       ct state related accept
//!       iif "lo" accept
//!       ip daddr @restricted4 iifname @uplinks ip daddr . meta l4proto . th dport vmap @clients4
//!       icmp type echo-request <of a probe> ip daddr @unconfirmed4 drop
//!       ip daddr @guarded4 goto ports4
//!     }
//!     chain ports4 {
//!       ip daddr . meta l4proto . th dport @allowed4 accept
//!       meta l4proto icmp accept
//!       udp dport 68 accept
//!       udp sport 2120 udp dport 2120 ip ttl 255 <magic> accept                    # probes of direct server return
//!       update @dropped_closed4 { ip daddr counter }
//!       drop
//!     }
//!     chain clients_… { ip saddr @clients_… accept; goto outside4 }                # and a set of ranges, for each Service
//!     chain outside4  { update @dropped_outside4 { ip daddr counter }; drop }
//!     chain resets { type filter hook prerouting priority raw;                     # only where it is needed and possible
//!       tcp flags & (syn | ack) == syn ip daddr @restricted4 iifname @uplinks ip daddr . meta l4proto . th dport @reset4 goto reject4
//!     }
//!   }
//! ```
//!
//! The chain `prerouting` runs after conntrack has put fragments together, and before kube-proxy or a hostPort translates the destination.
//! Of TCP it judges only the first segment: conntrack does not know the connections that a former owner serves, and a stray segment has
//! to get its reset. Only `guarded…`, `restricted…` and `unconfirmed…` expire, and the other sets have no effect without them.

use crate::port_filter::DHCP_CLIENT_PORT;
use crate::wire::dsr;
use crate::wire::echo::{self, ECHO_TAG};
use crate::wire::nftables::rule::{
    Field, IIF, IIFNAME, META_L4PROTO, Rule, TCP_FLAGS, TH_DPORT, daddr, icmp,
};
use crate::wire::nftables::uapi::{
    IPPROTO_TCP, NF_CT_STATE_ESTABLISHED_BIT, NF_CT_STATE_RELATED_BIT, NF_INET_PRE_ROUTING,
    TCPHDR_ACK, TCPHDR_SYN,
};
use crate::wire::nftables::{Batch, ElementLifetime, KeyType, Set, TableFamily, TableName};
use std::time::Duration;
use types::address::Family;

/// Stands for the interface in the name of the table, which has none.
pub const TABLE_SUFFIX: &str = "all";
/// Names of the sets with the addresses whose other ports are closed.
pub const GUARDED_SETS: [&str; 2] = [IPV4.guarded.name, IPV6.guarded.name];
/// Names of the sets with the addresses that have source ranges.
pub const RESTRICTED_SETS: [&str; 2] = [IPV4.restricted.name, IPV6.restricted.name];

const BASE_CHAIN: &str = "prerouting";
const RESET_CHAIN: &str = "resets";
/// After the ring has passed on what it does not know, and before any NAT.
const PRIORITY: i32 = -140;
/// `NF_IP_PRI_RAW`. After conntrack the reset would be a reply, which must not meet a DNAT rule: the kernel logs a `WARNING` for that.
const RESET_PRIORITY: i32 = -300;
const LOOPBACK_INDEX: u32 = 1;
const SYN_AND_ACK: Field = TCP_FLAGS.and(&[TCPHDR_SYN | TCPHDR_ACK]);
/// Time after its last dropped packet at which the counter of an address is forgotten.
const COUNTER_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

pub(super) const UPLINKS: Set = Set::permanent("uplinks", 1, KeyType::InterfaceName);

/// The sets and chains of one family.
#[derive(Debug)]
pub struct FamilyParts {
    /// That family.
    pub family: Family,
    pub(super) guarded: Set<'static>,
    pub(super) allowed: Set<'static>,
    pub(super) restricted: Set<'static>,
    pub(super) clients: Set<'static>,
    pub(super) reset: Set<'static>,
    pub(super) unconfirmed: Set<'static>,
    /// Counts the packets to closed ports, by address.
    pub dropped_closed: Set<'static>,
    /// Counts the packets from outside the source ranges, by address.
    pub dropped_outside: Set<'static>,
    ports_chain: &'static str,
    pub(super) outside_chain: &'static str,
    reject_chain: &'static str,
}

const IPV4: FamilyParts = FamilyParts {
    family: Family::V4,
    guarded: Set::expiring("guarded4", 2, KeyType::Ipv4),
    allowed: Set::permanent("allowed4", 3, KeyType::Ipv4Port),
    restricted: Set::expiring("restricted4", 4, KeyType::Ipv4),
    clients: Set::permanent("clients4", 5, KeyType::Ipv4Port),
    reset: Set::permanent("reset4", 6, KeyType::Ipv4Port),
    unconfirmed: Set::expiring("unconfirmed4", 16, KeyType::Ipv4),
    dropped_closed: counter_set("dropped_closed4", 7, KeyType::Ipv4),
    dropped_outside: counter_set("dropped_outside4", 8, KeyType::Ipv4),
    ports_chain: "ports4",
    outside_chain: "outside4",
    reject_chain: "reject4",
};

const IPV6: FamilyParts = FamilyParts {
    family: Family::V6,
    guarded: Set::expiring("guarded6", 9, KeyType::Ipv6),
    allowed: Set::permanent("allowed6", 10, KeyType::Ipv6Port),
    restricted: Set::expiring("restricted6", 11, KeyType::Ipv6),
    clients: Set::permanent("clients6", 12, KeyType::Ipv6Port),
    reset: Set::permanent("reset6", 13, KeyType::Ipv6Port),
    unconfirmed: Set::expiring("unconfirmed6", 17, KeyType::Ipv6),
    dropped_closed: counter_set("dropped_closed6", 14, KeyType::Ipv6),
    dropped_outside: counter_set("dropped_outside6", 15, KeyType::Ipv6),
    ports_chain: "ports6",
    outside_chain: "outside6",
    reject_chain: "reject6",
};

/// Those of both families.
pub const FAMILIES: [&FamilyParts; 2] = [&IPV4, &IPV6];

/// A set to which the first dropped packet adds its address. Unlike named counters, it costs a takeover nothing.
///
/// It names no size, so the kernel's limit of 65,535 applies. For a size the kernel makes that many buckets at once, and goes through all
/// of them at each reading and each collection of garbage.
const fn counter_set(name: &'static str, id: u32, key: KeyType) -> Set<'static> {
    Set { name, id, key, lifetime: ElementLifetime::SharedTimeout { size: 0 } }
}

impl FamilyParts {
    pub(super) const fn of(family: Family) -> &'static Self {
        match family {
            Family::V4 => &IPV4,
            Family::V6 => &IPV6,
        }
    }

    /// Returns the beginning of a rule for packets of this family.
    pub(super) fn rule(&self) -> Rule {
        Rule::new().nfproto(self.family)
    }

    const fn port_key(&self) -> [Field; 3] {
        [daddr(self.family), META_L4PROTO, TH_DPORT]
    }

    /// Continues `rule` with what matches the packets of clients to an address with source ranges.
    fn is_restricted(&self, rule: Rule) -> Rule {
        let to_address = rule.nfproto(self.family).in_set(daddr(self.family), &self.restricted);
        to_address.in_set(IIFNAME, &UPLINKS)
    }

    /// A rule of its own, because a full set ends it.
    fn count_in(&self, set: &Set, has_counters: bool) -> Option<Rule> {
        has_counters.then(|| self.rule().count_in_set(set, daddr(self.family)))
    }

    fn add_to(&self, batch: Batch, dsr_port: u16, has_counters: bool) -> Batch {
        let open = [
            self.rule().concat_in_set(&self.port_key(), &self.allowed).accept(),
            Rule::new().l4proto(icmp(self.family)).accept(),
            Rule::new().port(DHCP_CLIENT_PORT).accept(),
            // On a bridge with br_netfilter, this table sees probes before the packet socket for which they are meant.
            dsr::is_message(self.rule(), self.family, dsr_port).accept(),
        ];
        let by_address = [
            self.is_restricted(Rule::new()).concat_verdict_map(&self.port_key(), &self.clients),
            echo::is_request(self.rule(), self.family)
                .eq(echo::TAG_FIELD, ECHO_TAG)
                .in_set(daddr(self.family), &self.unconfirmed)
                .drop(),
            self.rule().in_set(daddr(self.family), &self.guarded).goto(self.ports_chain),
        ];
        let mut batch = batch
            .add_set(&self.guarded, None)
            .add_set(&self.allowed, None)
            .add_set(&self.restricted, None)
            .add_verdict_map(&self.clients)
            .add_set(&self.reset, None)
            .add_set(&self.unconfirmed, None);
        if has_counters {
            batch = batch
                .add_set(&self.dropped_closed, Some(COUNTER_LIFETIME))
                .add_set(&self.dropped_outside, Some(COUNTER_LIFETIME));
        }
        batch
            .add_chain(self.ports_chain)
            .add_rules(self.ports_chain, open)
            .add_rules(self.ports_chain, self.count_in(&self.dropped_closed, has_counters))
            .add_rules(self.ports_chain, [Rule::new().drop()])
            .add_chain(self.outside_chain)
            .add_rules(self.outside_chain, self.count_in(&self.dropped_outside, has_counters))
            .add_rules(self.outside_chain, [Rule::new().drop()])
            .add_rules(BASE_CHAIN, by_address)
    }
}

/// Returns an empty transaction for the table `name`.
pub(super) fn empty_batch(name: &TableName) -> Batch {
    Batch::new(TableFamily::Inet, name.table())
}

/// Creates the table, in place of one with this name. It filters nothing yet. `dsr_port` is that of the messages of direct server return.
#[must_use]
pub fn create_batch(name: &TableName, dsr_port: u16, has_counters: bool) -> Batch {
    let not_new = [
        Rule::new().l4proto(IPPROTO_TCP).ne(SYN_AND_ACK, [TCPHDR_SYN]).accept(),
        // conntrack takes up a TCP connection from any ACK, which must not open the way for a SYN.
        Rule::new().ne(META_L4PROTO, [IPPROTO_TCP]).ct_state(NF_CT_STATE_ESTABLISHED_BIT).accept(),
        Rule::new().ct_state(NF_CT_STATE_RELATED_BIT).accept(),
        Rule::new().eq(IIF, LOOPBACK_INDEX.to_ne_bytes()).accept(),
    ];
    let mut batch = empty_batch(name)
        .replace_table()
        .add_set(&UPLINKS, None)
        .add_base_chain(BASE_CHAIN, "filter", NF_INET_PRE_ROUTING, PRIORITY)
        .add_rules(BASE_CHAIN, not_new);
    for parts in FAMILIES {
        batch = parts.add_to(batch, dsr_port, has_counters);
    }
    batch
}

/// Adds the chain that resets the TCP clients of a family without ranges, so that they try the other one at once.
///
/// Kernels before Linux 5.9 refuse it, and only at the commit, so it is a transaction of its own. Their clients are dropped.
#[must_use]
pub fn resets_batch(name: &TableName, has_counters: bool) -> Batch {
    let mut batch = empty_batch(name).add_base_chain(
        RESET_CHAIN,
        "filter",
        NF_INET_PRE_ROUTING,
        RESET_PRIORITY,
    );
    for parts in FAMILIES {
        let is_syn = Rule::new().l4proto(IPPROTO_TCP).eq(SYN_AND_ACK, [TCPHDR_SYN]);
        let is_refused = parts.is_restricted(is_syn).concat_in_set(&parts.port_key(), &parts.reset);
        let reject = Rule::new().l4proto(IPPROTO_TCP).reject_with_tcp_reset();
        batch = batch
            .add_chain(parts.reject_chain)
            .add_rules(parts.reject_chain, parts.count_in(&parts.dropped_outside, has_counters))
            .add_rules(parts.reject_chain, [reject])
            .add_rules(RESET_CHAIN, [is_refused.goto(parts.reject_chain)]);
    }
    batch
}
