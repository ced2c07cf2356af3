//! Which node has which ports of an address. Its owner gives them out, and they are recorded in the annotation `kube-vip.io/egress-ports`:
//!
//! ```text
//!   {"192.0.2.10":{"n1":[24576,36864],"n2":[20480]}}
//! ```
//!
//! A number is the first port of a block. A node keeps its first one while it has pods, and the others while it has connections in them.

use crate::model::port_blocks::{Block, Holders};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use types::address::Vip;
use types::kubernetes::{NodeName, ServicePort};

/// The blocks that are given out, in that order. Those with the ports that Linux chooses by itself come late: a node that was alone may
/// still use them. NodePorts and the ports of port mapping are in the two that are missing above 4095.
const PREFERRED: [u16; 13] = [
    24_576, 20_480, 16_384, 12_288, 61_440, 8_192, 32_768, 36_864, 40_960, 45_056, 49_152, 53_248,
    4_096,
];
/// Number of nodes that can have ports of one address.
pub const MAX_NODES: usize = PREFERRED.len();
/// Fewest ports without one of a Service for which a block is given out.
const MIN_PORTS: usize = 256;

/// The block that a node with all ports keeps free of TCP connections, so that a second node has room. Both are at an end of the port
/// range, because a NAT rule has only one range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum SpareBlock {
    /// Above the ports that Linux chooses by default.
    #[default]
    High,
    /// For a node that has connections in the high one, from the time when it was the second node.
    Low,
}

impl SpareBlock {
    pub(super) const fn block(self) -> Block {
        match self {
            Self::High => Block::of(61_440),
            Self::Low => Block::of(4_096),
        }
    }

    /// Returns the unprivileged ports that TCP may use.
    pub(super) const fn tcp_ports(self) -> RangeInclusive<u16> {
        match self {
            Self::High => 1_024..=61_439,
            Self::Low => 8_192..=65_535,
        }
    }

    /// Returns the other one if only that is not among the `used` blocks.
    pub(super) fn avoiding(self, used: &BTreeSet<Block>) -> Self {
        let other = match self {
            Self::High => Self::Low,
            Self::Low => Self::High,
        };
        if used.contains(&self.block()) && !used.contains(&other.block()) { other } else { self }
    }
}

/// The holders of each address of a Service.
pub type Record = BTreeMap<Vip, Holders>;

/// Parses the annotation, which users can edit: what is invalid is left out, and so is the second holder of a block.
#[must_use]
pub fn parse(text: &str) -> Record {
    let all: BTreeMap<Vip, BTreeMap<NodeName, Vec<u16>>> =
        serde_json::from_str(text).unwrap_or_default();
    let holders = |by_node: BTreeMap<NodeName, Vec<u16>>| {
        let (mut taken, mut holders) = (BTreeSet::new(), Holders::new());
        for (node, ports) in by_node {
            let blocks = ports.into_iter().map(Block::of).filter(|block| taken.insert(*block));
            holders.extend(Some((node, Vec::from_iter(blocks))).filter(|(_, all)| !all.is_empty()));
        }
        holders
    };
    all.into_iter().map(|(vip, by_node)| (vip, holders(by_node))).collect()
}

/// Returns the value of the annotation.
#[must_use]
pub fn format(record: &Record) -> String {
    let ports = |blocks: &Vec<Block>| Vec::from_iter(blocks.iter().map(|block| block.first()));
    let by_node = |holders: &Holders| {
        BTreeMap::from_iter(holders.iter().map(|(node, blocks)| (node.clone(), ports(blocks))))
    };
    let all = record.iter().filter(|(_, holders)| !holders.is_empty());
    let all: BTreeMap<_, _> = all.map(|(vip, holders)| (vip, by_node(holders))).collect();
    serde_json::to_string(&all).unwrap_or_default()
}

/// Returns the longest part of `block` without a port of a Service, or one below 1024.
#[must_use]
pub fn usable_ports(
    block: Block,
    service_ports: &BTreeSet<ServicePort>,
) -> Option<RangeInclusive<u16>> {
    let (first, last) = (u32::from(block.first().max(1_024)), u32::from(*block.ports().end()));
    let taken = service_ports.iter().map(|port| u32::from(port.port));
    let mut ends: Vec<_> = taken.filter(|port| (first..=last).contains(port)).collect();
    ends.extend([first - 1, last + 1]);
    ends.sort_unstable();
    let gaps = ends.iter().zip(ends.iter().skip(1));
    let (below, above) = gaps.max_by_key(|(below, above)| *above - *below)?;
    Some(u16::try_from(below + 1).ok()?..=u16::try_from(above - 1).ok()?)
        .filter(|all| !all.is_empty())
}

/// Returns the best block that none of `holders` has.
pub(super) fn free_block(
    holders: &Holders,
    service_ports: &BTreeSet<ServicePort>,
) -> Option<Block> {
    let is_free = |block: &Block| !holders.values().flatten().any(|held| held == block);
    let size = |block: &Block| usable_ports(*block, service_ports).map_or(0, Iterator::count);
    // The first node may have connections in all blocks but the spare one.
    let is_kept = |block: &Block| holders.is_empty() && *block == SpareBlock::High.block();
    let free =
        PREFERRED.into_iter().map(Block::of).filter(|block| is_free(block) && !is_kept(block));
    free.filter(|block| size(block) >= MIN_PORTS).min_by_key(|block| Reverse(size(block)))
}

/// Takes a block without TCP connections out of `used`, if these and the node's `own` block leave none for another node. Its UDP flows
/// then get other ports.
pub(super) fn leave_one_free(used: &mut BTreeSet<Block>, own: Block, with_tcp: &BTreeSet<Block>) {
    let mut others = PREFERRED.into_iter().map(Block::of).filter(|block| *block != own);
    if others.clone().all(|block| used.contains(&block))
        && let Some(block) = others.find(|block| !with_tcp.contains(block))
    {
        used.remove(&block);
    }
}

/// Returns what a node has that was alone, and has not recorded anything.
pub(super) fn all_blocks(node: &NodeName, service_ports: &BTreeSet<ServicePort>) -> Holders {
    with_own_blocks(Holders::new(), node, Some(&Block::all().collect()), service_ports)
}

/// Returns `holders` with a block for the new connections of `node`, and those of the `used` ones that no other has.
pub(super) fn with_own_blocks(
    mut holders: Holders,
    node: &NodeName,
    used: Option<&BTreeSet<Block>>,
    service_ports: &BTreeSet<ServicePort>,
) -> Holders {
    let Some(used) = used else { return holders };
    let first = holders.remove(node).and_then(|blocks| blocks.first().copied());
    let first = first.or_else(|| free_block(&holders, service_ports));
    let is_free = |block: &&Block| !holders.values().flatten().any(|held| held == *block);
    let others = used.iter().filter(is_free).filter(|block| Some(**block) != first);
    let own = first.map(|first| Vec::from_iter(std::iter::once(first).chain(others.copied())));
    holders.extend(own.map(|blocks| (node.clone(), blocks)));
    holders
}

/// Returns what the owner makes of `holders`, all of which are among the `nodes` with pods. Earlier ones of these get blocks first.
///
/// `used` are the blocks with connections of the owner, if they were counted since it has stopped using all ports. Until then nobody gets any.
#[must_use]
pub fn assign(
    mut holders: Holders,
    nodes: &[&NodeName],
    owner: &NodeName,
    used: Option<&BTreeSet<Block>>,
    service_ports: &BTreeSet<ServicePort>,
) -> Holders {
    if nodes.contains(&owner) {
        if used.is_none() {
            return holders;
        }
        holders = with_own_blocks(holders, owner, used, service_ports);
    }
    for node in nodes {
        if !holders.contains_key(*node) {
            let Some(block) = free_block(&holders, service_ports) else { break };
            holders.insert((*node).clone(), vec![block]);
        }
    }
    holders
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use types::kubernetes::Protocol;

    fn tcp(ports: impl IntoIterator<Item = u16>) -> BTreeSet<ServicePort> {
        ports.into_iter().map(|port| ServicePort { protocol: Protocol::Tcp, port }).collect()
    }

    #[test]
    fn format_is_read_again_and_an_edited_record_gives_no_block_twice() {
        let text = r#"{"192.0.2.10":{"n1":[24576,36864],"n2":[20480]}}"#;
        assert_eq!(format(&parse(text)), text);
        let edited = r#"{"192.0.2.10":{"n1":[24577,24576],"n2":[24576],"n3":[]}}"#;
        assert_eq!(format(&parse(edited)), r#"{"192.0.2.10":{"n1":[24576]}}"#);
        assert_eq!(format(&parse("[")), "{}");
    }

    #[test]
    fn blocks_are_cut_at_ports_of_services() {
        let block = Block::of(8_192);
        assert_eq!(usable_ports(block, &tcp([80])), Some(8_192..=12_287));
        assert_eq!(usable_ports(block, &tcp([8_443, 12_000])), Some(8_444..=11_999));
        assert_eq!(usable_ports(block, &tcp(block.ports())), None);
        assert_eq!(usable_ports(Block::of(65_535), &tcp([65_535])), Some(61_440..=65_534));
        assert_eq!(free_block(&Holders::new(), &tcp([25_565])), Some(Block::of(20_480)));
    }

    proptest! {
        #[test]
        fn nodes_keep_their_blocks_and_none_is_given_out_while_in_use(
            steps in prop::collection::vec(
                (prop::collection::btree_set(0..16_u8, 1..16), 0..16_u8, prop::collection::btree_set(any::<u16>(), 0..4)),
                1..12,
            ),
        ) {
            let name = |number: u8| NodeName(format!("n{number}"));
            let mut holders = Holders::new();
            for (nodes, owner, used) in steps {
                let (nodes, owner) = (Vec::from_iter(nodes.into_iter().map(name)), name(owner));
                let used: BTreeSet<_> = used.into_iter().map(Block::of).collect();
                holders.retain(|node, _| nodes.contains(node));
                let before = holders.clone();
                holders = assign(holders, &Vec::from_iter(&nodes), &owner, Some(&used), &tcp([80]));
                let all: Vec<_> = holders.values().flatten().collect();
                prop_assert_eq!(all.len(), BTreeSet::from_iter(&all).len());
                for (node, blocks) in &holders {
                    match before.get(node) {
                        Some(known) if *node == owner => prop_assert_eq!(known[0], blocks[0]),
                        Some(known) => prop_assert_eq!(known, blocks),
                        None => prop_assert!(*node == owner || !holders.contains_key(&owner) || !used.contains(&blocks[0])),
                    }
                }
                prop_assert!(before.keys().all(|node| holders.contains_key(node)));
                prop_assert!(holders.len() == nodes.len() || free_block(&holders, &tcp([])).is_none());
            }
        }
    }
}
