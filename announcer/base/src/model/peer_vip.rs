//! VIPs of peers outside a cluster. Each has its own owner, and each peer its own health for it.

use crate::model::interface::InterfaceName;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName};

/// Limit of VIPs in one file: the health for all of them is in each hello.
pub const MAX_PEER_VIPS: usize = 16;

/// An entry of `vips`. The default stands for `vip`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PeerVip {
    /// Its name; empty for `vip`.
    pub name: String,
    /// Addresses that move together; none for `vip`, whose names have to be resolved first.
    pub addresses: BTreeSet<Vip>,
    /// Interface to announce on; `None`: that of the process.
    pub interface: Option<InterfaceName>,
    /// The peer that has it whenever it can.
    pub preferred: Option<PreferredPeer>,
}

/// The peer that takes a VIP back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreferredPeer {
    /// Its ID.
    pub id: NodeName,
    /// Time for which it has to be healthy before.
    pub delay: Duration,
}

/// Whether this peer can serve a VIP, by its check and its load balancers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerVipHealth {
    /// It can.
    pub is_healthy: bool,
    /// It still counts as healthy, but its last checks have failed.
    pub is_failing: bool,
    /// Longest time by which the checks of two peers may disagree about the same server.
    pub handover_delay: Duration,
}

/// The health for each VIP, by its name.
pub type HealthByPeerVip = BTreeMap<String, PeerVipHealth>;

/// What the election needs of a VIP, beside its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PeerVipState {
    /// Health of this peer for it.
    pub health: NodeHealth,
    /// This peer still counts as healthy for it, but its last checks have failed.
    pub is_failing: bool,
    /// This is its preferred peer.
    pub is_preferred: bool,
    /// Time for which its preferred peer has to be healthy to get it back; `None` if it has none.
    pub preempt_delay: Option<Duration>,
    /// Time for which another peer has to be healthier than this one to get it.
    pub handover_delay: Duration,
    /// This peer cannot serve it, and may have it only while it hears another one: otherwise it would never learn of a
    /// healthier peer.
    pub needs_member: bool,
}
