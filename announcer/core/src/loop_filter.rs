//! Drops packets that a router has sent here by our route, and that the kernel would send back: those to a closed port, or to an unused
//! address of an aggregate. They would circle until their TTL is used up.
//!
//! ```text
//!   table ip kube-vip.loops-svc/all {
//!     set uplinks  { type iface_index; flags timeout; elements = { "eth0" timeout 90s } }
//!     set prefixes { type ipv4_addr; flags interval; elements = { 192.0.2.0/24 } }
//!     chain forwarded { type filter hook forward priority filter
//!       ct status dnat accept
//!       iif @uplinks oif @uplinks ip daddr @prefixes drop
//!     }
//!   }
//! ```
//!
//! Pods of this node arrive on no uplink, and what a ring passes on does not come by this hook. A drop is better than a reject, because
//! kube-proxy may have the rule for a new Service by the next SYN.

use crate::model::bgp_peer::PeerName;
use crate::model::host_network::HostNetwork;
use crate::wire::nftables::rule::{IIF, OIF, Rule, daddr};
use crate::wire::nftables::uapi::{IPS_DST_NAT, NF_INET_FORWARD};
use crate::wire::nftables::{Batch, Element, ElementLifetime, KeyType, Set, joined_ranges};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Family;

/// Time for which the tables drop packets after a crash.
pub const LIFETIME: Duration = Duration::from_secs(90);
/// Limit of the ranges in a transaction, which has to fit into the socket buffer.
const MAX_RANGES_PER_BATCH: usize = 1_000;
const CHAIN: &str = "forwarded";

/// What is dropped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LoopFilter {
    /// Indexes of the interfaces that lead to routers.
    uplinks: BTreeSet<u32>,
    prefixes: Vec<IpNet>,
}

impl LoopFilter {
    /// Returns the filter of a node that announces `prefixes`, and has these BGP `peers`.
    #[must_use]
    pub fn new(mut prefixes: Vec<IpNet>, peers: &[PeerName], network: &HostNetwork) -> Self {
        let mut uplinks = BTreeSet::new();
        for interface in network.interfaces_to_routers(peers) {
            uplinks.insert(interface.index);
            // Packets to a neighbor do not go back to the router, and an aggregate may cover real hosts there.
            for subnet in network.subnets(&interface.name).map(|subnet| subnet.trunc()) {
                prefixes.retain(|prefix| !subnet.contains(prefix) && !prefix.contains(&subnet));
            }
        }
        if prefixes.is_empty() {
            return Self::default();
        }
        Self { uplinks, prefixes: IpNet::aggregate(&prefixes) }
    }

    /// Returns whether it drops any packet of `family`.
    #[must_use]
    pub fn has_family(&self, family: Family) -> bool {
        !self.uplinks.is_empty()
            && self.prefixes.iter().any(|prefix| Family::of(prefix.addr()) == family)
    }

    /// Returns the transactions that replace `table`; none if `family` needs no table.
    #[must_use]
    pub fn install_batches(&self, table: &str, family: Family) -> Vec<Batch> {
        if !self.has_family(family) {
            return Vec::new();
        }
        let ranges = joined_ranges(family, &self.prefixes);
        let uplinks = Set::expiring("uplinks", 1, KeyType::InterfaceIndex);
        let prefixes = Set {
            name: "prefixes",
            id: 2,
            key: KeyType::address(family),
            lifetime: ElementLifetime::Permanent,
        };
        let indexes: Vec<Element> =
            self.uplinks.iter().map(|index| Element(index.to_ne_bytes().to_vec())).collect();
        let rules = [
            Rule::new().ct_status(IPS_DST_NAT).accept(),
            Rule::new()
                .in_set(IIF, &uplinks)
                .in_set(OIF, &uplinks)
                .in_set(daddr(family), &prefixes)
                .drop(),
        ];
        let mut chunks = ranges.chunks(MAX_RANGES_PER_BATCH);
        let first = Batch::new(family, table)
            .replace_table()
            .add_set(&uplinks, None)
            .add_elements(&uplinks, &indexes, Some(LIFETIME))
            .add_interval_set(&prefixes)
            .add_intervals(&prefixes, chunks.next().unwrap_or_default())
            .add_base_chain(CHAIN, "filter", NF_INET_FORWARD, 0)
            .add_rules(CHAIN, rules);
        let mut batches = vec![first];
        batches
            .extend(chunks.map(|chunk| Batch::new(family, table).add_intervals(&prefixes, chunk)));
        batches
    }
}
