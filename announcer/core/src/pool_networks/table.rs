//! Gateway table: marks the answers to connections that came by the network of a pool.
//!
//! ```text
//!   table ip kube-vip.gateway.a-svc/1 {                     # the number of the network; marks are always masked
//!     set pools { type ipv4_addr; flags interval; }
//!     chain requests { type filter hook prerouting priority -155;
//!       iifname "eth1" ip daddr @pools ct direction original ct mark set 0x1010
//!       iifname "eth1" meta mark set 0x1010
//!     }
//!     chain answers { type filter hook prerouting priority 300;
//!       iifname "eth1" meta mark 0x1010 meta mark set 0
//!       ct direction reply ct mark 0x1010 meta mark set 0x1010
//!     }
//!     chain local_answers { type route hook output priority -140;
//!       ct direction reply ct mark 0x1010 meta mark set 0x1010
//!       ct state invalid ip saddr @pools meta mark set 0x1010
//!     }
//!     chain forwarded { type filter hook forward priority -300; meta mark 0x1010 meta mark set 0 }
//!     chain leaving { type filter hook postrouting priority -300; meta mark 0x1010 meta mark set 0 }
//!   }
//! ```

use crate::model::interface::InterfaceName;
use crate::pool_networks::routing::Mark;
use crate::wire::nftables::rule::{CT_DIRECTION, CT_MARK, META_MARK, Rule, daddr, saddr};
use crate::wire::nftables::uapi::{
    IP_CT_DIR_ORIGINAL, IP_CT_DIR_REPLY, NF_CT_STATE_INVALID_BIT, NF_INET_FORWARD,
    NF_INET_LOCAL_OUT, NF_INET_POST_ROUTING, NF_INET_PRE_ROUTING,
};
use crate::wire::nftables::{Batch, ElementLifetime, KeyType, Set, TableName};
use ipnet::IpNet;
use rangemap::RangeInclusiveSet;
use std::ops::RangeInclusive;
use types::address::Family;
use types::pools::number_from_address;

/// After conntrack, and before kube-proxy translates the destination.
const REQUESTS_PRIORITY: i32 = -155;
/// After the reverse-path tests of firewalls.
const ANSWERS_PRIORITY: i32 = 300;
const LOCAL_ANSWERS_PRIORITY: i32 = -140;
/// Right after routing, before other programs read the mark or a tunnel inherits it.
const CLEAR_PRIORITY: i32 = -300;
/// Limit of the ranges in one transaction, which must fit into the socket buffer.
const MAX_RANGES_PER_BATCH: usize = 2_000;

/// Installs the table for the `prefixes` of `family` on `interface`.
#[must_use]
pub fn install_batches(
    name: &TableName,
    family: Family,
    interface: &InterfaceName,
    prefixes: &[IpNet],
    mark: Mark,
) -> Vec<Batch> {
    let Mark { value, mask } = mark;
    let key = KeyType::address(family);
    let pools = Set { name: "pools", id: 1, key, lifetime: ElementLifetime::Permanent };
    let arrives = || Rule::new().iifname(&interface.0);
    let set_mark = |rule: Rule| rule.set_bits(META_MARK, mask, value);
    let clear_mark =
        |rule: Rule| rule.has_bits(META_MARK, mask, value).set_bits(META_MARK, mask, 0);
    let request = arrives().in_set(daddr(family), &pools).eq(CT_DIRECTION, [IP_CT_DIR_ORIGINAL]);
    let answer = Rule::new().eq(CT_DIRECTION, [IP_CT_DIR_REPLY]).has_bits(CT_MARK, mask, value);
    // The reset for a segment of a connection that this node does not know belongs to no connection.
    let reset = Rule::new().ct_state(NF_CT_STATE_INVALID_BIT).in_set(saddr(family), &pools);

    let empty = || Batch::new(family, name.table());
    let chains = empty()
        .replace_table()
        .add_interval_set(&pools)
        .add_base_chain("requests", "filter", NF_INET_PRE_ROUTING, REQUESTS_PRIORITY)
        // All that arrives has the mark while a firewall tests its reverse path, also untracked neighbor advertisements.
        .add_rules("requests", [request.set_bits(CT_MARK, mask, value), set_mark(arrives())])
        .add_base_chain("answers", "filter", NF_INET_PRE_ROUTING, ANSWERS_PRIORITY)
        .add_rules("answers", [clear_mark(arrives()), set_mark(answer.clone())])
        .add_base_chain("local_answers", "route", NF_INET_LOCAL_OUT, LOCAL_ANSWERS_PRIORITY)
        .add_rules("local_answers", [set_mark(answer), set_mark(reset)])
        .add_base_chain("forwarded", "filter", NF_INET_FORWARD, CLEAR_PRIORITY)
        .add_rules("forwarded", [clear_mark(Rule::new())])
        .add_base_chain("leaving", "filter", NF_INET_POST_ROUTING, CLEAR_PRIORITY)
        .add_rules("leaving", [clear_mark(Rule::new())]);
    let mut batches = vec![chains];
    for chunk in joined_ranges(family, prefixes).chunks(MAX_RANGES_PER_BATCH) {
        batches.push(empty().add_intervals(&pools, chunk));
    }
    batches
}

/// Returns the `prefixes` of `family` as ranges that do not touch each other.
pub(super) fn joined_ranges(family: Family, prefixes: &[IpNet]) -> Vec<RangeInclusive<u128>> {
    let mut ranges: RangeInclusiveSet<u128> = RangeInclusiveSet::new();
    for prefix in prefixes.iter().filter(|prefix| Family::of(prefix.addr()) == family) {
        ranges.insert(
            number_from_address(prefix.network())..=number_from_address(prefix.broadcast()),
        );
    }
    ranges.iter().cloned().collect()
}
