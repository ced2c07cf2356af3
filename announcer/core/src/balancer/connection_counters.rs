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

use crate::balancer::redirect::{AFTER_FIREWALL, BEFORE_FIREWALL, Redirect};
use crate::wire::nftables::rule::{IIF, Rule, TCP_FLAGS};
use crate::wire::nftables::uapi::{
    IPPROTO_TCP, NF_INET_LOCAL_IN, NF_INET_PRE_ROUTING, TCPHDR_ACK, TCPHDR_SYN,
};
use crate::wire::nftables::{Batch, TableName};
use std::collections::BTreeSet;
use types::address::Family;

/// Name of the chain, and the start of the names of its counters, before the firewall.
pub const ARRIVED: &str = "arrived";
/// The same behind the firewall.
pub const PASSED: &str = "passed";
const LOOPBACK_INDEX: u32 = 1;

/// Returns the name of the counter in `chain` for the port that clients connect to.
#[must_use]
pub fn counter_name(chain: &str, protocol: u8, port: u16) -> String {
    format!("{chain}-{protocol}-{port}")
}

/// Installs the table of `family` in place of an existing one.
#[must_use]
pub fn install_batch(name: &TableName, family: Family, ports: &BTreeSet<Redirect>) -> Batch {
    let mut batch = Batch::new(family, name.table()).replace_table();
    let uncounted = [
        Rule::new()
            .l4proto(IPPROTO_TCP)
            .ne(TCP_FLAGS.and(&[TCPHDR_SYN | TCPHDR_ACK]), [TCPHDR_SYN])
            .accept(),
        Rule::new().eq(IIF, LOOPBACK_INDEX.to_ne_bytes()).accept(),
    ];
    // The second follows the chain that gives a redirected packet the port of its listener.
    let chains = [
        (ARRIVED, NF_INET_PRE_ROUTING, BEFORE_FIREWALL),
        (PASSED, NF_INET_LOCAL_IN, AFTER_FIREWALL + 1),
    ];
    for (chain, hook, priority) in chains {
        batch = batch
            .add_base_chain(chain, "filter", hook, priority)
            .add_rules(chain, uncounted.clone());
        for port in ports.iter().filter(|port| Family::of(port.from.ip()) == family) {
            let counter = counter_name(chain, port.protocol, port.from.port());
            let destination = if chain == ARRIVED { port.from } else { port.to() };
            let rule = Rule::new().destination(port.protocol, destination).counter(&counter);
            batch = batch.add_counter(&counter).add_rules(chain, [rule]);
        }
    }
    batch
}
