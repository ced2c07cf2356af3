//! Which node gets a connection. The kernel hashes it to a bucket, and each bucket has one node, by rendezvous hashing: a node that
//! comes or goes moves no bucket between the others. All versions have to agree on this (docs/development/dsr-protocol.md).

use crate::dsr::message::NodeId;
use crate::model::forwarding_advert::VipBuckets;
use std::net::IpAddr;
use types::address::{Family, Vip};
use types::hash::{hash64, mix64};
use types::kubernetes::NodeName;

/// Number of buckets.
pub const BUCKETS: u16 = 1_024;
/// Limit of the endpoints that count for one node.
const MAX_WEIGHT: u16 = 512;

/// A node that gets connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Share {
    /// Its name.
    pub node: NodeName,
    /// Its number of ready endpoints.
    pub weight: u16,
    /// Where its packets are sent; `None` for this node.
    pub next_hop: Option<IpAddr>,
}

/// How the connections to one address of a Service are divided.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Distribution {
    /// Family of the address.
    pub family: Family,
    /// The hash is of the client's address alone, without its port.
    pub has_affinity: bool,
    /// The nodes, by name; at least one.
    pub shares: Vec<Share>,
}

impl Distribution {
    /// Returns the share that has `bucket`: each draws a lot for each of its endpoints, and the highest lot wins.
    #[must_use]
    pub fn share_of(&self, bucket: u16) -> Option<&Share> {
        self.shares.iter().max_by_key(|share| {
            let node = NodeId::new(&share.node);
            let lot = |endpoint| mix64(node.0 ^ (u64::from(endpoint) << 16 | u64::from(bucket)));
            (0..share.weight.min(MAX_WEIGHT)).map(lot).max()
        })
    }

    /// Returns each share with its buckets.
    #[must_use]
    pub fn buckets(&self) -> Vec<(&Share, Vec<u16>)> {
        let holders: Vec<_> = (0..BUCKETS).map(|bucket| self.share_of(bucket)).collect();
        let buckets_of = |share| {
            let is_own =
                |holder: &Option<&Share>| holder.is_some_and(|one| std::ptr::eq(one, share));
            (0..)
                .zip(&holders)
                .filter(|(_, holder)| is_own(holder))
                .map(|(bucket, _)| bucket)
                .collect()
        };
        self.shares.iter().map(|share| (share, buckets_of(share))).collect()
    }

    /// Returns a name that equal distributions have in common, within one process.
    pub(super) fn name(&self) -> String {
        format!("shares_{:016x}", hash64(format!("{self:?}").as_bytes()))
    }
}

/// Returns the rank of `node` where not all can have a share; the lowest are chosen. VIPs with one ring prefer the same nodes.
pub(super) fn rank(node: NodeId, vip: Vip) -> u64 {
    mix64(node.0 ^ 1 << 32 ^ u64::from(VipBuckets::index(vip)))
}

/// Returns the seed of the kernel's hash. Without one, each kernel would draw its own.
pub(super) const fn seed(cluster: u64) -> u32 {
    let [.., a, b, c, d] = cluster.to_be_bytes();
    u32::from_be_bytes([a, b, c, d]) | 1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn distribution(weights: &[u16]) -> Distribution {
        let share = |(number, weight): (u8, &u16)| Share {
            node: NodeName(format!("n{number}")),
            weight: *weight,
            next_hop: None,
        };
        let shares = (1..).zip(weights).map(share).filter(|share| share.weight > 0).collect();
        Distribution { family: Family::V4, has_affinity: false, shares }
    }

    fn holders(weights: &[u16]) -> Vec<String> {
        let distribution = distribution(weights);
        (0..BUCKETS).map(|bucket| distribution.share_of(bucket).unwrap().node.0.clone()).collect()
    }

    #[test]
    fn buckets_follow_the_weights() {
        for (share, buckets) in distribution(&[1, 2, 3]).buckets() {
            let fair = usize::from(BUCKETS * share.weight / 6);
            assert!(
                buckets.len().abs_diff(fair) * 100 <= fair * 15,
                "{share:?}: {}",
                buckets.len()
            );
        }
    }

    #[test]
    fn change_of_one_node_moves_no_bucket_between_others() {
        let before = holders(&[1, 2, 3]);
        for weights in [[1, 0, 3], [1, 1, 3], [1, 9, 3]] {
            let moves: Vec<_> =
                before.iter().zip(holders(&weights)).filter(|(from, to)| *from != to).collect();
            assert!(!moves.is_empty());
            assert!(moves.iter().all(|(from, to)| *from == "n2" || to == "n2"), "{weights:?}");
        }
    }

    #[test]
    fn buckets_are_those_of_the_reference_page() {
        let page = include_str!("../../../../docs/development/dsr-protocol.md");
        let first = holders(&[1, 2, 3])[..16].join(" ");
        assert!(page.contains(&first), "{first}");
    }
}
