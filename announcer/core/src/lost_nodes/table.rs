//! Table that chooses the endpoint of a new connection before kube-proxy does.
//!
//! ```text
//!   table ip kube-vip.lost.a-svc/all {
//!     set vips { type ipv4_addr; flags timeout; elements = { 192.0.2.7 timeout 15s } }
//!     map ports { type ipv4_addr . inet_proto . inet_service : verdict; elements = { 192.0.2.7 . tcp . 80 : goto clients-0 } }
//!     chain prerouting { type nat hook prerouting priority -105
//!       ip daddr @vips ip daddr . meta l4proto . th dport vmap @ports
//!     }
//!     chain clients-0 {                                    only with loadBalancerSourceRanges
//!       ip saddr 198.51.100.0/24 goto endpoints-0
//!     }
//!     chain endpoints-0 {
//!       meta l4proto tcp numgen random mod 2 0 meta mark set meta mark | 0x4000 dnat to 10.244.1.2:8080
//!       meta l4proto tcp meta mark set meta mark | 0x4000 dnat to 10.244.2.2:8080
//!     }
//!   }
//! ```
//!
//! A redirect has the same form: the address of the lost pod stands for the VIP, and the controller's pods for the source ranges.
//!
//! A packet leaves it with the mark and a destination that kube-proxy could have given it, so later rules treat both alike. One that
//! matches nothing goes on to kube-proxy. The elements of `vips` expire, so the rules end with the process.

use crate::wire::nftables::rule::{META_L4PROTO, META_MARK, Rule, TH_DPORT, daddr};
use crate::wire::nftables::uapi::NF_INET_PRE_ROUTING;
use crate::wire::nftables::{Batch, Element, ElementLifetime, KeyType, Set, protocol_number};
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::address::Family;
use types::kubernetes::{Protocol, ServicePort};

/// Time for which the rules match after the last renewal. It is long because iptables reads all its rules anew after each transaction.
pub const LIFETIME: Duration = Duration::from_secs(15);
/// Before `dstnat`, where kube-proxy has its rules, and after the redirects of load balancers.
const NAT_PRIORITY: i32 = -105;
/// Limit of the rules or elements in a transaction, which has to fit into the socket buffer.
const MAX_BATCH_LEN: usize = 200;
/// Limit of the rules of one Service, so that it cannot delay those of the others.
pub(crate) const MAX_RULES_PER_SERVICE: usize = 8_192;
const VIPS: &str = "vips";

/// Rules by destination address and port.
pub type PortRules = BTreeMap<(IpAddr, ServicePort), PortRule>;

/// Where new connections to one port of one address go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortRule {
    /// Whose address it is.
    pub kind: RuleKind,
    /// The endpoints that get them; at least one.
    pub live: BTreeSet<SocketAddr>,
    /// The endpoints that would get them without this rule, and are lost.
    pub lost: BTreeSet<SocketAddr>,
    /// The clients that it applies to; `None`: all. The others are left to kube-proxy.
    pub source_ranges: Option<Vec<IpNet>>,
}

/// Whose address a rule is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RuleKind {
    /// That of a LoadBalancer Service. Connections are masqueraded, as by kube-proxy.
    LoadBalancer,
    /// That of a lost pod. The controller keeps its address, so network policies see who connects.
    Redirect,
}

/// Returns the transactions that fill `table` with the `rules` of `family`. Packets pass it only after the last one.
#[must_use]
pub fn install_batches(table: &str, family: Family, rules: &PortRules, mark: u32) -> Vec<Batch> {
    let new_batch = || Batch::new(family, table);
    let vips = Set::expiring(VIPS, 1, KeyType::address(family));
    let ports = Set {
        name: "ports",
        id: 2,
        key: KeyType::address_and_port(family),
        lifetime: ElementLifetime::Permanent,
    };
    let mut requests = Vec::new();
    let of_family = rules.iter().filter(|((vip, _), _)| Family::of(*vip) == family);
    for (number, ((vip, port), rule)) in of_family.enumerate() {
        let mut chain = format!("endpoints-{number}");
        requests.push(new_batch().add_chain(&chain));
        for choice in endpoint_rules(rule, port.protocol, mark) {
            requests.push(new_batch().add_rules(&chain, [choice]));
        }
        // In mode iptables kube-proxy checks the ranges in the NAT rules that ours replace.
        if let Some(ranges) = &rule.source_ranges {
            let clients = format!("clients-{number}");
            requests.push(new_batch().add_chain(&clients));
            for range in ranges {
                let admit = Rule::new().source_in(*range).goto(&chain);
                requests.push(new_batch().add_rules(&clients, [admit]));
            }
            chain = clients;
        }
        let key = Element::with_service_port(*vip, *port);
        requests.push(new_batch().add_gotos(&ports, &[(key, chain.as_str())]));
    }
    let mut batches =
        vec![new_batch().replace_table().add_set(&vips, None).add_verdict_map(&ports)];
    let mut requests = requests.into_iter().peekable();
    while requests.peek().is_some() {
        batches.push(requests.by_ref().take(MAX_BATCH_LEN).fold(new_batch(), Batch::and));
    }
    batches.extend(renewal_batches(table, family, rules));
    let dispatch = Rule::new()
        .in_set(daddr(family), &vips)
        .concat_verdict_map(&[daddr(family), META_L4PROTO, TH_DPORT], &ports);
    let hook = new_batch().add_base_chain("prerouting", "nat", NF_INET_PRE_ROUTING, NAT_PRIORITY);
    batches.push(hook.add_rules("prerouting", [dispatch]));
    batches
}

/// Returns the transactions that keep those rules from expiring.
#[must_use]
pub fn renewal_batches(table: &str, family: Family, rules: &PortRules) -> Vec<Batch> {
    let mut vips: Vec<IpAddr> =
        rules.keys().map(|(vip, _)| *vip).filter(|vip| Family::of(*vip) == family).collect();
    vips.dedup();
    let chunks = vips.chunks(MAX_BATCH_LEN);
    chunks.map(|chunk| Batch::new(family, table).renew_addresses(VIPS, chunk, LIFETIME)).collect()
}

/// Returns a rule for each live endpoint. Each takes an equal share of what the earlier ones have left.
fn endpoint_rules(rule: &PortRule, protocol: Protocol, mark: u32) -> Vec<Rule> {
    let mut rules = Vec::new();
    for (index, endpoint) in rule.live.iter().enumerate() {
        let left = u32::try_from(rule.live.len() - index).unwrap_or(u32::MAX);
        let mut choice = Rule::new().l4proto(protocol_number(protocol));
        if left > 1 {
            choice = choice.one_in(left);
        }
        if rule.kind == RuleKind::LoadBalancer {
            choice = choice.set_bits(META_MARK, mark, mark);
        }
        rules.push(choice.dnat_to(*endpoint));
    }
    rules
}
