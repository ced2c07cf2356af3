//! Table that leads a port of a VIP to the port on which the load balancer listens, because a server on this host has the first.
//!
//! ```text
//!   table ip kube-vip.redirect-cp/all {
//!     flags owner
//!     chain prerouting { type nat hook prerouting priority -110
//!       ip daddr 192.0.2.100 tcp dport 6443 fib daddr type local dnat to 192.0.2.100:40123
//!     }
//!     chain output { the same, for clients on this host }
//!   }
//! ```
//!
//! The rules match only while this host has the VIP, so a takeover does not wait for them. The table belongs to the netlink socket
//! that has created it (Linux 5.12): the kernel removes it when the process ends, and `nft flush ruleset` leaves it alone.

use crate::nftables::{Batch, Element, Expression, HeaderBase, MetaKey, TableName, payload};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use types::address::Family;

/// Chains with their hooks, `NF_INET_PRE_ROUTING` and `NF_INET_LOCAL_OUT`.
const CHAINS: [(&str, u32); 2] = [("prerouting", 0), ("output", 3)];
/// Before `dstnat`, where kube-proxy and port mappings of containers have their rules.
const PRIORITY: i32 = -110;

/// One rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Redirect {
    /// IP protocol number.
    pub protocol: u8,
    /// VIP and port that clients connect to.
    pub from: SocketAddr,
    /// Port of the listener on the same VIP.
    pub to_port: u16,
}

/// Installs the table of `family`, with the redirects of that family, in place of an existing one. Established connections keep
/// their translation.
#[must_use]
pub fn install(name: &TableName, family: Family, redirects: &BTreeSet<Redirect>) -> Batch {
    let table = name.table();
    let mut batch = uninstall(name, family).add_owned_table(table);
    for (chain, hook) in CHAINS {
        batch = batch.add_nat_chain(table, chain, hook, PRIORITY);
        for redirect in redirects.iter().filter(|it| Family::of(it.from.ip()) == family) {
            batch = batch.add_rule(table, chain, &rule(redirect, family));
        }
    }
    batch
}

/// Removes the table of `family`; a missing one is no error.
#[must_use]
pub fn uninstall(name: &TableName, family: Family) -> Batch {
    Batch::new(family.into()).add_owned_table(name.table()).delete_table(name.table())
}

fn rule(redirect: &Redirect, family: Family) -> Vec<Expression> {
    use Expression::{AtRegisterOffset, Equal, Immediate};
    let Element(vip) = Element::from_address(redirect.from.ip());
    let destination = match family {
        Family::V4 => payload(HeaderBase::Network, 16, 4),
        Family::V6 => payload(HeaderBase::Network, 24, 16),
    };
    let port = Immediate(redirect.to_port.to_be_bytes().to_vec());
    vec![
        destination,
        Equal(vip.clone()),
        Expression::MetaKey(MetaKey::Transport),
        Equal(vec![redirect.protocol]),
        payload(HeaderBase::Transport, 2, 2),
        Equal(redirect.from.port().to_be_bytes().to_vec()),
        Expression::DestinationType,
        // RTN_LOCAL.
        Equal(2_u32.to_ne_bytes().to_vec()),
        Immediate(vip),
        AtRegisterOffset { offset: 16, load: Box::new(port) },
        Expression::Dnat(family.into()),
    ]
}
