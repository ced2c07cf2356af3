//! Egress table: translates the source of new connections of pods.
//!
//! ```text
//!   table ip kube-vip.egress.a-svc/pods {
//!     set pods_0 { type ipv4_addr; flags timeout; }                       # these and two chains for each Service
//!     set destinations_0 { type ipv4_addr; flags interval; }
//!     chain postrouting { type nat hook postrouting priority 99;
//!       ip saddr @pods_0 goto select_0
//!     }
//!     chain select_0 {
//!       counter name "connections"                                        # where the kernel can
//!       ct status dnat accept
//!       ip daddr != @destinations_0 accept
//!       goto translate_0                                                  # or one rule for each destination port
//!     }
//!     chain translate_0 {
//!       meta l4proto tcp snat to 192.0.2.10:24576-28671                   # and UDP and ICMP; or all protocols, without ports
//!       drop                                                              # if it is strict
//!     }
//!   }
//! ```
//!
//! A chain of the type `nat` sees a connection until its first packet has left, so what it drops stays dropped, and others cost nothing.
//! At priority 99 it comes before the masquerading of network plugins, whichever table is older. Only `pods_…` expire.

use crate::egress::plan::Ports;
use crate::egress::rules::{EgressRules, Translation};
use crate::wire::nftables::rule::{Rule, daddr, saddr, th};
use crate::wire::nftables::uapi::{IPPROTO_TCP, IPS_DST_NAT, NF_INET_POST_ROUTING};
use crate::wire::nftables::{Batch, Element, ElementLifetime, KeyType, Set, TableName};
use std::time::Duration;
use types::address::Family;

/// Stands for the interface in the names of the tables, which have none.
pub const TABLE_SUFFIX: &str = "pods";

/// Counts the connections that pods with egress open.
pub const CONNECTIONS_COUNTER: &str = "connections";

const NAT_CHAIN: &str = "postrouting";
const NAT_PRIORITY: i32 = 99;
const LAST_PRIVILEGED_PORT: u16 = 1_023;
/// Limit of the elements or ranges in one transaction, which must fit into the socket buffer.
const MAX_PER_BATCH: usize = 2_000;

/// Returns the name of a set of pods. The indexes of a table begin at 0, and have no gaps.
#[must_use]
pub fn pod_set(index: u32) -> String {
    format!("pods_{index}")
}

/// Installs the part of `rules` that is for `family`. The table takes effect with the last batch, and has none after `lifetime`.
#[must_use]
pub fn install_batches(
    name: &TableName,
    family: Family,
    rules: &EgressRules,
    lifetime: Duration,
    has_counter: bool,
) -> Vec<Batch> {
    let empty = || Batch::new(family, name.table());
    let (mut first, mut last, mut batches) = (empty().replace_table(), empty(), Vec::new());
    let translations = rules.translations.iter().filter(|translation| translation.family == family);
    for (index, translation) in (0..).zip(translations) {
        if index == 0 {
            first = first.add_base_chain(NAT_CHAIN, "nat", NF_INET_POST_ROUTING, NAT_PRIORITY);
            if has_counter {
                first = first.add_counter(CONNECTIONS_COUNTER);
            }
        }
        let (set, chain) = (pod_set(index), format!("select_{index}"));
        let set = Set::expiring(&set, index + 2, KeyType::address(family));
        let rule = Rule::new().in_set(saddr(family), &set).goto(&chain);
        first = first.add_set(&set, None).add_chain(&chain).add_rules(NAT_CHAIN, [rule]);
        first =
            first.add_rules(&chain, has_counter.then(|| Rule::new().counter(CONNECTIONS_COUNTER)));
        batches.extend(translation_batches(empty, index, &chain, translation));
        let pods: Vec<_> = translation.pods.iter().copied().map(Element::from_address).collect();
        last = last.add_elements(&set, &pods, Some(lifetime));
    }
    [first].into_iter().chain(batches).chain([last]).collect()
}

fn translation_batches(
    empty: impl Fn() -> Batch,
    index: u32,
    chain: &str,
    translation: &Translation,
) -> Vec<Batch> {
    let (family, translate) = (translation.family, format!("translate_{index}"));
    let (name, key) = (format!("destinations_{index}"), KeyType::address(family));
    let set = Set { name: &name, id: 1, key, lifetime: ElementLifetime::Permanent };
    let to_service = translation.excludes_services.then(|| Rule::new().ct_status(IPS_DST_NAT));
    let by_port = translation.destination_ports.iter().map(|port| Rule::new().port(*port));
    let selected = by_port.chain(translation.destination_ports.is_empty().then(Rule::new));
    let translations = match &translation.source {
        None => Vec::new(),
        Some((vip, Ports::All)) => {
            // The kernel keeps a source port that is free and in the range. It replaces a privileged one only by another such.
            let source_port = th(0, 2);
            let tcp = Rule::new()
                .l4proto(IPPROTO_TCP)
                .gt(source_port, LAST_PRIVILEGED_PORT.to_be_bytes());
            vec![
                tcp.snat_to(vip.ip(), Some(&translation.spare.tcp_ports())),
                Rule::new().snat_to(vip.ip(), None),
            ]
        }
        Some((vip, Ports::Range(ports))) => translation
            .protocols_with_ports()
            .map(|protocol| Rule::new().l4proto(protocol).snat_to(vip.ip(), Some(ports)))
            .to_vec(),
    };
    let chains = (empty().add_interval_set(&set).add_chain(&translate))
        .add_rules(&translate, translations)
        .add_rules(&translate, translation.is_strict.then(|| Rule::new().drop()))
        .add_rules(chain, to_service.map(Rule::accept))
        .add_rules(chain, [Rule::new().not_in_set(daddr(family), &set).accept()])
        .add_rules(chain, selected.map(|rule| rule.goto(&translate)));
    let ranges: Vec<_> = translation.destinations.iter().cloned().collect();
    let elements = ranges.chunks(MAX_PER_BATCH).map(|chunk| empty().add_intervals(&set, chunk));
    std::iter::once(chains).chain(elements).collect()
}
