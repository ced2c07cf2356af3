//! Batches that a kernel accepts only if it has a feature. They are sent by [`Batch::encode_without_commit`], so they change nothing; the
//! kernel loads the modules that they need.

use crate::balancer::connection_counters;
use crate::balancer::redirect::{self, Redirect};
use crate::fence::table::{IIF_AND_0, LIVE_SET, WithoutEgress, sender_tables};
use crate::forwarding::rules::ForwardingRules;
use crate::forwarding::table;
use crate::port_filter;
use crate::wire::nftables::rule::{FIB_DADDR_TYPE, Rule, saddr};
use crate::wire::nftables::uapi::{IPPROTO_TCP, NF_INET_PRE_ROUTING};
use crate::wire::nftables::{Batch, ElementLifetime, Hook, KeyType, Set, TableFamily, TableName};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::address::Family;

const TABLE: &str = "kube-vip.check";
const CHAIN: &str = "check";
const LIFETIME: Duration = Duration::from_secs(1);
/// An address of each family, for rules that need one.
const ADDRESSES: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// A chain of the family `netdev` at `hook`.
#[must_use]
pub fn device_chain(hook: Hook) -> Batch {
    Batch::new(TableFamily::Netdev, TABLE).add_table().add_device_chain(CHAIN, hook, "lo")
}

/// Rules that add elements with a timeout to a set, and look them up.
#[must_use]
pub fn set_updates() -> Batch {
    with_live_set([
        Rule::new().update_set(&LIVE_SET, IIF_AND_0),
        Rule::new().not_in_set(IIF_AND_0, &LIVE_SET),
    ])
}

/// A rule that deletes an element from a set.
#[must_use]
pub fn set_deletion() -> Batch {
    with_live_set([Rule::new().delete_from_set(&LIVE_SET, IIF_AND_0)])
}

fn with_live_set(rules: impl IntoIterator<Item = Rule>) -> Batch {
    device_chain(Hook::Ingress).add_set(&LIVE_SET, Some(LIFETIME)).add_rules(CHAIN, rules)
}

/// The tables that a fence needs without the egress hook.
#[must_use]
pub fn sender_rules() -> Batch {
    sender_tables(TABLE, WithoutEgress { ipv6: Some(Ipv6Addr::LOCALHOST), ..Default::default() })
}

/// The table of [`port_filter::table`].
#[must_use]
pub fn port_filter(has_counters: bool) -> Batch {
    port_filter::table::create_batch(&test_table_name(), 0, has_counters)
}

/// The table of [`redirect`].
#[must_use]
pub fn redirects() -> Batch {
    let options = redirect::Options { keepalive_port: 1, has_fib: false };
    redirect::install_batch(&test_table_name(), Family::V4, &sample_redirects(), options)
}

/// Rules that ask the routing table whether an address is local.
#[must_use]
pub fn route_types() -> Batch {
    let [ipv4, ipv6] = [Family::V4, Family::V6].map(|family| {
        Batch::new(family, TABLE)
            .add_table()
            .add_base_chain(CHAIN, "filter", NF_INET_PRE_ROUTING, 0)
            .add_rules(CHAIN, [Rule::new().load(FIB_DADDR_TYPE)])
    });
    ipv4.and(ipv6)
}

/// The table of [`connection_counters`].
#[must_use]
pub fn counters() -> Batch {
    connection_counters::install_batch(&test_table_name(), Family::V4, &sample_redirects())
}

/// The tables of [`crate::forwarding::table`].
#[must_use]
pub fn duplication() -> Batch {
    let next_hops = ADDRESSES.map(|ip| (ip, BTreeSet::new())).into();
    let rules = ForwardingRules { next_hops, ..ForwardingRules::default() };
    let install =
        |family| table::install_batches(&test_table_name(), family, &rules, LIFETIME, true);
    [Family::V4, Family::V6].into_iter().flat_map(install).fold(Batch::default(), Batch::and)
}

/// The expressions of [`crate::dsr::table`] that no other table has.
#[must_use]
pub fn steering() -> Batch {
    let buckets =
        Set { name: CHAIN, id: 1, key: KeyType::Bucket, lifetime: ElementLifetime::Permanent };
    let rule = Rule::new().jhash_in_set(&[saddr(Family::V4)], 2, 1, &buckets);
    let rule = rule.fwd_to(Ipv4Addr::LOCALHOST.into(), 1);
    device_chain(Hook::Ingress).add_set(&buckets, None).add_rules(CHAIN, [rule])
}

fn test_table_name() -> TableName {
    TableName { table: TABLE.to_owned(), interface: "lo".to_owned() }
}

fn sample_redirects() -> BTreeSet<Redirect> {
    ADDRESSES.map(|ip| Redirect { protocol: IPPROTO_TCP, from: (ip, 1).into(), to_port: 2 }).into()
}
