//! What egress and direct server return know of each other. Nodes send from blocks of the ports of a VIP, and the steering tables pass
//! the answers on by their port.

use crate::model::interface::InterfaceName;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeName, ServicePort};

/// Limit of the addresses on one interface whose answers are passed on: a DSR hello lists those that its sender owns.
pub const MAX_ANSWERED_ADDRESSES: usize = 64;
const BLOCK_MASK: u16 = 0x0fff;

/// 4,096 ports, from a multiple of that number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Block(u16);

impl Block {
    /// Returns the block that has `port`.
    #[must_use]
    pub const fn of(port: u16) -> Self {
        Self(port & !BLOCK_MASK)
    }

    /// Returns all blocks.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..=u16::MAX).step_by(usize::from(BLOCK_MASK) + 1).map(Self)
    }

    /// Returns its lowest port.
    #[must_use]
    pub const fn first(self) -> u16 {
        self.0
    }

    /// Returns its ports.
    #[must_use]
    pub const fn ports(self) -> RangeInclusive<u16> {
        self.0..=self.0 | BLOCK_MASK
    }
}

impl fmt::Display for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.ports().end())
    }
}

/// The blocks of each node; no block has two. New connections use the first, and earlier ones may be in the others.
pub type Holders = BTreeMap<NodeName, Vec<Block>>;

/// Who gets the answers to one VIP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerPlan {
    /// Where it is announced.
    pub interface: InterfaceName,
    /// Time at which its oldest Service was created; beyond the limit, the older ones are served.
    pub created: i64,
    /// This node owns it.
    pub is_owner: bool,
    /// The recorded blocks. A node that alone has pods, and has recorded none, has all.
    pub holders: Holders,
    /// Ports that clients connect to. They are never passed on as answers.
    pub service_ports: Arc<BTreeSet<ServicePort>>,
}

/// The VIPs with egress.
pub type AnswerPlans = BTreeMap<Vip, Arc<AnswerPlan>>;

/// Whether the return traffic of egress reaches this node, for each VIP.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AnswerState {
    /// The blocks of this node whose answers the owner passes on, over a network that carries both directions.
    pub confirmed: BTreeMap<Vip, Block>,
    /// Holders whose DSR hellos do not arrive.
    pub unheard: BTreeSet<NodeName>,
    /// VIPs beyond [`MAX_ANSWERED_ADDRESSES`].
    pub refused: BTreeSet<Vip>,
}
