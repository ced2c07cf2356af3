//! Table that counts new connections from other hosts to the load balancers on a VIP, before and behind the host's firewall.
//!
//! ```text
//!   table ip kube-vip.counters-cp/all {
//!     chain arrived { type filter hook prerouting priority -1000
//!       tcp flags & (syn | ack) != syn accept
//!       iif "lo" accept
//!       ip daddr 192.0.2.100 tcp dport 6443 counter name "arrived-6-6443"
//!     }
//!     chain passed { type filter hook input priority 1001
//!       # the same, with the port of the listener
//!     }
//!   }
//! ```
//!
//! It changes no packet. For UDP every datagram counts.

use crate::balancer::redirect::{AFTER_FIREWALL, BEFORE_FIREWALL, INPUT_HOOK, Redirect};
use crate::wire::nftables::{
    Batch, Element, Expression, HeaderBase, MetaKey, TableName, match_destination, payload,
};
use std::collections::BTreeSet;
use types::address::Family;

/// Name of the chain, and the start of the names of its counters, before the firewall.
pub const ARRIVED: &str = "arrived";
/// The same behind the firewall.
pub const PASSED: &str = "passed";

/// Returns the name of the counter in `chain` for the port that clients connect to.
#[must_use]
pub fn counter_name(chain: &str, protocol: u8, port: u16) -> String {
    format!("{chain}-{protocol}-{port}")
}

/// Installs the table of `family` in place of an existing one.
#[must_use]
pub fn install(name: &TableName, family: Family, ports: &BTreeSet<Redirect>) -> Batch {
    use Expression::{Accept, Count, Equal, Mask, NotEqual};
    let table = name.table();
    let empty = Batch::new(family.into()).delete_table_if_present(table);
    let mut batch = empty.add_table(table);
    let is_tcp = [Expression::MetaKey(MetaKey::Transport), Equal(vec![6])];
    let is_no_syn = [payload(HeaderBase::Transport, 13, 1), Mask(vec![0x12]), NotEqual(vec![0x02])];
    let Element(loopback) = Element::from_interface_index(1);
    let is_local = [Expression::MetaKey(MetaKey::InputInterface), Equal(loopback), Accept];
    // The second follows the chain that gives a redirected packet the port of its listener.
    let chains = [(ARRIVED, 0, BEFORE_FIREWALL), (PASSED, INPUT_HOOK, AFTER_FIREWALL + 1)];
    for (chain, hook, priority) in chains {
        batch = batch
            .add_ip_chain(table, chain, "filter", hook, priority)
            .add_rule(table, chain, &[&is_tcp[..], &is_no_syn, &[Accept]].concat())
            .add_rule(table, chain, &is_local);
        for it in ports.iter().filter(|it| Family::of(it.from.ip()) == family) {
            let counter = counter_name(chain, it.protocol, it.from.port());
            let destination = if chain == ARRIVED { it.from } else { it.to() };
            let rule = [match_destination(it.protocol, destination), vec![Count(counter.clone())]];
            batch = batch.add_counter(table, &counter).add_rule(table, chain, &rule.concat());
        }
    }
    batch
}
