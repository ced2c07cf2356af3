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

use crate::wire::nftables::{
    Batch, Element, ElementLifetime, Expression, HeaderBase, KeyType, MetaKey, Set, TableName,
    destination_address, match_destination, payload,
};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use types::address::Family;

/// Destination port of the datagrams that renew the elements. None leaves while the table is there, and the port is "discard".
pub const KEEPALIVE_PORT: u16 = 9;
/// Time for which the rules match after the last of them.
const LIFETIME: Duration = Duration::from_secs(3);
/// `NF_INET_LOCAL_OUT`.
const OUTPUT_HOOK: u32 = 3;
/// Chains with their hooks; the first is `NF_INET_PRE_ROUTING`.
const NAT_CHAINS: [(&str, u32); 2] = [("prerouting", 0), ("output", OUTPUT_HOOK)];
/// Before `dstnat`, where kube-proxy and port mappings of containers have their rules.
const NAT_PRIORITY: i32 = -110;
/// `NF_INET_LOCAL_IN`.
pub(super) const INPUT_HOOK: u32 = 1;
/// Priorities around those of all firewalls.
pub(super) const BEFORE_FIREWALL: i32 = -1_000;
pub(super) const AFTER_FIREWALL: i32 = 1_000;

const SERVED4_SET: Set = Set {
    name: "served",
    id: 1,
    key: KeyType::Ipv4,
    lifetime: ElementLifetime::SharedTimeout { size: 256 },
};
const SERVED6_SET: Set = Set { key: KeyType::Ipv6, ..SERVED4_SET };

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
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// Source port of the datagrams that renew the elements.
    pub keepalive_port: u16,
    /// Whether the kernel has the expression `fib`.
    pub has_fib: bool,
}

/// Installs the table of `family`, with the redirects of that family, in place of an existing one. Established connections keep
/// their translation.
#[must_use]
pub fn install(
    name: &TableName,
    family: Family,
    redirects: &BTreeSet<Redirect>,
    options: Options,
) -> Batch {
    use Expression::{Drop, Equal, Update};
    let (table, served) = (name.table(), served_set(family));
    let redirects = redirects.iter().filter(|it| Family::of(it.from.ip()) == family);
    let ports = [options.keepalive_port, KEEPALIVE_PORT].map(u16::to_be_bytes).concat();
    let is_udp = [Expression::MetaKey(MetaKey::Transport), Equal(vec![17])];
    let renew = [
        payload(HeaderBase::Transport, 0, 4),
        Equal(ports),
        destination_address(family),
        Update(served),
        Drop,
    ];
    let mut batch = Batch::new(family.into())
        .delete_table_if_present(table)
        .add_table(table)
        .add_set(table, served, Some(LIFETIME))
        .add_ip_chain(table, "keepalive", "filter", OUTPUT_HOOK, BEFORE_FIREWALL)
        .add_rule(table, "keepalive", &[&is_udp[..], &renew].concat());
    for (chain, hook) in NAT_CHAINS {
        batch = batch.add_nat_chain(table, chain, hook, NAT_PRIORITY);
        for redirect in redirects.clone() {
            batch = batch.add_rule(table, chain, &translate(redirect, family, options.has_fib));
        }
    }
    let (before, after) = ("before_firewall", "after_firewall");
    batch = batch.add_ip_chain(table, before, "filter", INPUT_HOOK, BEFORE_FIREWALL);
    batch = batch.add_ip_chain(table, after, "filter", INPUT_HOOK, AFTER_FIREWALL);
    for it in redirects {
        let show = set_port(it.protocol, it.to(), Expression::ConntrackClientPort, it.from.port());
        let restore = set_port(it.protocol, it.from, Expression::ConntrackServerPort, it.to_port);
        batch = batch.add_rule(table, before, &show).add_rule(table, after, &restore);
    }
    batch
}

/// Replaces the addresses that the rules of `family` match by those of `vips`.
#[must_use]
pub fn set_served(name: &TableName, family: Family, vips: &BTreeSet<IpAddr>) -> Batch {
    let (table, set) = (name.table(), served_set(family));
    let vips = vips.iter().copied().filter(|it| Family::of(*it) == family);
    let elements: Vec<_> = vips.map(Element::from_address).collect();
    Batch::new(family.into()).flush_set(table, set).add_elements(table, set, &elements, None)
}

const fn served_set(family: Family) -> &'static Set {
    match family {
        Family::V4 => &SERVED4_SET,
        Family::V6 => &SERVED6_SET,
    }
}

fn translate(redirect: &Redirect, family: Family, has_fib: bool) -> Vec<Expression> {
    use Expression::{AtRegisterOffset, Dnat, Immediate};
    let Element(vip) = Element::from_address(redirect.from.ip());
    let port = Box::new(Immediate(redirect.to_port.to_be_bytes().to_vec()));
    let dnat = [Immediate(vip), AtRegisterOffset { offset: 16, load: port }, Dnat(family.into())];
    let mut is_local = vec![destination_address(family), Expression::InSet(served_set(family))];
    if has_fib {
        // RTN_LOCAL.
        is_local
            .extend([Expression::DestinationType, Expression::Equal(2_u32.to_ne_bytes().to_vec())]);
    }
    [&match_destination(redirect.protocol, redirect.from)[..], &is_local, &dnat].concat()
}

/// Gives packets of new connections to `destination` the `port`, if that is what conntrack has as `tracked`.
fn set_port(
    protocol: u8,
    destination: SocketAddr,
    tracked: Expression,
    port: u16,
) -> Vec<Expression> {
    use Expression::{ConntrackState, Equal, Immediate, Mask, NotEqual, Write};
    let port = port.to_be_bytes().to_vec();
    // The bit of IP_CT_NEW.
    let is_new = vec![ConntrackState, Mask(8_u32.to_ne_bytes().to_vec()), NotEqual(vec![0; 4])];
    let write =
        Write { base: HeaderBase::Transport, offset: 2, length: 2, in_pseudo_header: false };
    let change = vec![tracked, Equal(port.clone()), Immediate(port), write];
    [match_destination(protocol, destination), is_new, change].concat()
}
