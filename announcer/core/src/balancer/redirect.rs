//! Table that leads a port of a VIP to the port on which the load balancer listens, because a server on this host has the first.
//!
//! ```text
//!   table ip kube-vip.nat-cp/all {
//!     set served { type ipv4_addr; size 256; flags dynamic,timeout; timeout 3s; }
//!     chain keepalive { type filter hook output priority -1000
//!       udp sport 40200 udp dport 9 update @served { ip daddr } drop
//!     }
//!     chain prerouting { type nat hook prerouting priority -110
//!       ip daddr 192.0.2.100 tcp dport 6443 ip daddr @served fib daddr type local dnat to 192.0.2.100:40123
//!     }
//!     chain output { the same, for clients on this host }
//!     chain before_firewall { type filter hook input priority -1000
//!       ip daddr 192.0.2.100 tcp dport 40123 ct state new ct original proto-dst 6443 tcp dport set 6443
//!     }
//!     chain after_firewall { type filter hook input priority 1000
//!       ip daddr 192.0.2.100 tcp dport 6443 ct state new ct reply proto-src 40123 tcp dport set 40123
//!     }
//!   }
//! ```
//!
//! The rules match only while this host has the VIP, so a takeover does not wait for them. Without `fib`, `served` has only the VIPs
//! that it has.
//!
//! The elements of `served` expire unless the process sends a datagram to each VIP, so the rules end with the process. Transactions
//! would do, too, but iptables reads all its rules anew after each one, and may never finish. The table has no owner (`flags owner`):
//! a saved ruleset with such a table cannot be loaded while the process runs.
//!
//! Input rules of a firewall run after the translation, so the last two chains show them the port that the client has used. The
//! checksum is left alone, because it is right again after the second.

use crate::wire::nftables::rule::{
    CT_ORIGINAL_PROTO_DST, CT_REPLY_PROTO_SRC, FIB_DADDR_TYPE, Field, Rule, TH_DPORT, daddr,
};
use crate::wire::nftables::uapi::{
    NF_CT_STATE_NEW_BIT, NF_INET_LOCAL_IN, NF_INET_LOCAL_OUT, NF_INET_PRE_ROUTING, RTN_LOCAL,
};
use crate::wire::nftables::{Batch, Element, ElementLifetime, KeyType, Set, TableName};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::address::Family;

/// Destination port of the datagrams that renew the elements. None leaves while the table is there, and the port is "discard".
pub const KEEPALIVE_PORT: u16 = 9;
/// Time for which the rules match after the last of them.
const LIFETIME: Duration = Duration::from_secs(3);
/// Before `dstnat`, where kube-proxy and port mappings of containers have their rules.
const NAT_PRIORITY: i32 = -110;
/// Priorities around those of all firewalls.
pub(super) const BEFORE_FIREWALL: i32 = -1_000;
pub(super) const AFTER_FIREWALL: i32 = 1_000;

/// A port of a VIP, and the socket that serves it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Redirect {
    /// IP protocol number.
    pub protocol: u8,
    /// VIP and port that clients connect to.
    pub from: SocketAddr,
    /// Port of the listener on the same VIP.
    pub to_port: u16,
}

impl Redirect {
    pub(super) const fn to(&self) -> SocketAddr {
        SocketAddr::new(self.from.ip(), self.to_port)
    }
}

/// What the rules depend on, beside the redirects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// Source port of the datagrams that renew the elements.
    pub keepalive_port: u16,
    /// Whether the kernel has the expression `fib`.
    pub has_fib: bool,
}

/// Installs the table of `family`, with the redirects of that family, in place of an existing one. Established connections keep
/// their translation.
#[must_use]
pub fn install_batch(
    name: &TableName,
    family: Family,
    redirects: &BTreeSet<Redirect>,
    options: Options,
) -> Batch {
    let served = served_set(family);
    let redirects = redirects.iter().filter(|redirect| Family::of(redirect.from.ip()) == family);
    let renew = Rule::new()
        .udp_ports(options.keepalive_port, KEEPALIVE_PORT)
        .update_set(&served, daddr(family))
        .drop();
    let mut batch = Batch::new(family, name.table())
        .replace_table()
        .add_set(&served, Some(LIFETIME))
        .add_base_chain("keepalive", "filter", NF_INET_LOCAL_OUT, BEFORE_FIREWALL)
        .add_rules("keepalive", [renew]);
    for (chain, hook) in [("prerouting", NF_INET_PRE_ROUTING), ("output", NF_INET_LOCAL_OUT)] {
        let rules = redirects.clone().map(|redirect| dnat_rule(redirect, family, options.has_fib));
        batch = batch.add_base_chain(chain, "nat", hook, NAT_PRIORITY).add_rules(chain, rules);
    }
    let (before, after) = ("before_firewall", "after_firewall");
    batch = batch.add_base_chain(before, "filter", NF_INET_LOCAL_IN, BEFORE_FIREWALL);
    batch = batch.add_base_chain(after, "filter", NF_INET_LOCAL_IN, AFTER_FIREWALL);
    for redirect @ &Redirect { protocol, from, to_port } in redirects {
        let show = rewrite_port_rule(protocol, redirect.to(), CT_ORIGINAL_PROTO_DST, from.port());
        let restore = rewrite_port_rule(protocol, from, CT_REPLY_PROTO_SRC, to_port);
        batch = batch.add_rules(before, [show]).add_rules(after, [restore]);
    }
    batch
}

/// Replaces the addresses that the rules of `family` match by those of `vips`.
#[must_use]
pub fn set_served_vips_batch(name: &TableName, family: Family, vips: &BTreeSet<IpAddr>) -> Batch {
    let set = served_set(family);
    let vips = vips.iter().copied().filter(|vip| Family::of(*vip) == family);
    let elements: Vec<_> = vips.map(Element::from_address).collect();
    Batch::new(family, name.table()).flush_set(&set).add_elements(&set, &elements, None)
}

const fn served_set(family: Family) -> Set<'static> {
    let lifetime = ElementLifetime::SharedTimeout { size: 256 };
    Set { name: "served", id: 1, key: KeyType::address(family), lifetime }
}

fn dnat_rule(redirect: &Redirect, family: Family, has_fib: bool) -> Rule {
    let mut rule = Rule::new()
        .destination(redirect.protocol, redirect.from)
        .in_set(daddr(family), &served_set(family));
    if has_fib {
        rule = rule.eq(FIB_DADDR_TYPE, RTN_LOCAL.to_ne_bytes());
    }
    rule.dnat_to(redirect.to())
}

/// Gives packets of new connections to `destination` the `port`, if that is what conntrack has as `tracked`.
fn rewrite_port_rule(protocol: u8, destination: SocketAddr, tracked: Field, port: u16) -> Rule {
    Rule::new()
        .destination(protocol, destination)
        .ct_state(NF_CT_STATE_NEW_BIT)
        .eq(tracked, port.to_be_bytes())
        .set(TH_DPORT, port.to_be_bytes())
}
