//! VIP groups that this node may own according to the plan, and the groups it owns according to the election.

use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::interface::InterfaceName;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName, Role, ServiceKey};
use types::state_machine::Time;

/// VIPs on one interface that always move together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VipGroup {
    /// Name of the group.
    pub name: GroupName,
    /// Addresses of both families; empty for a group without Services.
    pub vips: BTreeSet<Vip>,
    /// Nodes that may own the group.
    pub nodes: EligibleNodes,
    /// Nodes that rank first among equally healthy ones, and get the group back after a stable minute.
    pub preferred_nodes: Arc<BTreeSet<NodeName>>,
    /// Services that use these addresses. If a legacy kube-vip node was elected for one of them, no other node takes
    /// the group over.
    pub services: BTreeSet<ServiceKey>,
    /// Services or control plane.
    pub role: Role,
    /// The addresses are reached by routes and not announced on any segment, so one owner is enough for all segments.
    pub routed: bool,
}

/// L2 addresses of a group that is reached by routes.
pub static NO_VIPS: BTreeSet<Vip> = BTreeSet::new();

impl VipGroup {
    /// Returns the addresses that the owner announces on the segment.
    #[must_use]
    pub const fn l2_vips(&self) -> &BTreeSet<Vip> {
        if self.routed { &NO_VIPS } else { &self.vips }
    }

    /// Returns what counts of the `health` of a node for this group.
    pub const fn relevant_health(&self, health: NodeHealthByRole) -> NodeHealthByRole {
        if self.routed { health } else { health.ignoring_bgp() }
    }
}

/// Nodes that may own a group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum EligibleNodes {
    /// All nodes.
    #[default]
    All,
    /// These nodes only, with their health for this group. With `externalTrafficPolicy: Local`, a node needs a serving
    /// endpoint; it is healthy if one is ready, and excluded if all of them are terminating.
    /// The groups of a pool share the map: there may be thousands of both groups and nodes.
    Only(Arc<BTreeMap<NodeName, NodeHealth>>),
    /// All nodes, but others only where none of these can: they have pods with egress.
    Preferred(BTreeSet<NodeName>),
}

impl EligibleNodes {
    /// Returns the health of `node` for this group, or `None` if it must not own it.
    #[must_use]
    pub fn health_of(&self, node: &NodeName) -> Option<NodeHealth> {
        match self {
            Self::All => Some(NodeHealth::HEALTHY),
            Self::Only(nodes) => nodes.get(node).copied(),
            Self::Preferred(nodes) if nodes.contains(node) => Some(NodeHealth::HEALTHY),
            Self::Preferred(_) => Some(NodeHealth::FAILING),
        }
    }

    /// Returns `true` if `node` may serve without election. With externalTrafficPolicy Local it needs a ready endpoint; one
    /// with only terminating endpoints counts if no other node has a better one.
    pub fn may_serve(&self, node: &NodeName) -> bool {
        match self {
            Self::All | Self::Preferred(_) => true,
            Self::Only(nodes) => nodes.get(node).is_some_and(|health| {
                *health == NodeHealth::HEALTHY || nodes.values().all(|other| *other >= *health)
            }),
        }
    }
}

/// All groups on one interface. Plans share those that have not changed.
pub type VipGroups = BTreeMap<GroupId, Arc<VipGroup>>;

/// Ownership of this node on one interface.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ownership {
    /// Owned groups.
    pub groups: BTreeMap<GroupId, OwnedGroup>,
    /// Enough was received to know that this is complete. Before that, nothing that a previous process left behind is
    /// removed.
    pub settled: bool,
    /// More groups may follow: Leases and labels are not changed until the cluster state is complete.
    pub incomplete: bool,
    /// What has become of the groups if the process was asked to shut down.
    pub shutdown: ShutdownProgress,
    /// Groups that another node owns now, and that routers may still send to this node for.
    pub draining: BTreeSet<GroupId>,
    /// Addresses that this node has dropped, and that no other node is known to have. They may come back, with their connections.
    pub without_successor: BTreeSet<Vip>,
    /// Nodes, by role, that are so much healthier than this one that it hands its groups over to them.
    pub healthier_nodes: BTreeMap<Role, BTreeSet<NodeName>>,
}

/// What has become of the groups of a process that was asked to shut down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ShutdownProgress {
    /// It was not asked, or has not finished yet.
    #[default]
    Unfinished,
    /// It owns nothing any more, and has told the other members.
    Released,
    /// The kernel answers for its addresses until the next process starts, and the other members know.
    LeftToKernel,
}

/// A group that this node owns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnedGroup {
    /// Name of the group.
    pub name: GroupName,
    /// Epoch of the takeover.
    pub epoch: Epoch,
    /// Time of the takeover.
    pub since: Time,
    /// Time of the last hello of the previous owner, if that fell silent.
    pub owner_lost_at: Option<Time>,
    /// Reason of the takeover.
    pub reason: TakeoverReason,
    /// Addresses to install and announce now: those that no other host answers for.
    pub vips: BTreeSet<Vip>,
    /// Incremented when all addresses have to be announced again.
    pub announce_generation: u32,
}

/// Reason of a takeover.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TakeoverReason {
    /// The group had no owner.
    Unowned,
    /// The owner stopped sending hellos.
    OwnerSilent(NodeName),
    /// The owner handed the group over, because it was shutting down or less healthy.
    HandedOver(NodeName),
    /// The owner released the group without a successor.
    Released(NodeName),
    /// This node got the Lease, and no other member was heard.
    LeaseExpired,
    /// This node was the owner before the process restarted, and its kernel went on answering.
    Restarted,
    /// This node had the addresses in another group until an edit, so none has moved.
    Regrouped,
}

impl TakeoverReason {
    /// All values of [`TakeoverReason::label`].
    pub const LABELS: [&'static str; 6] =
        ["free", "silence", "given", "released", "lapsed", "restart"];

    /// Label value for metrics and JSON.
    #[must_use]
    pub const fn label(&self) -> &'static str {
        match self {
            Self::Unowned | Self::Regrouped => "free",
            Self::OwnerSilent(_) => "silence",
            Self::HandedOver(_) => "given",
            Self::Released(_) => "released",
            Self::LeaseExpired => "lapsed",
            Self::Restarted => "restart",
        }
    }

    /// Returns whether addresses that `node` takes over for this reason were on another node before.
    /// `recorded_owner` is the node that their Service names.
    #[must_use]
    pub fn is_move_to(&self, node: &NodeName, recorded_owner: Option<&str>) -> bool {
        match self {
            Self::OwnerSilent(former) | Self::HandedOver(former) | Self::Released(former) => {
                former != node
            }
            // The election knows of no former owner, as after a restart of all nodes.
            Self::Unowned | Self::LeaseExpired => {
                recorded_owner.is_some_and(|former| former != node.0)
            }
            Self::Restarted | Self::Regrouped => false,
        }
    }
}

/// Phrase for logs, Events and `kube-vip status`.
impl fmt::Display for TakeoverReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unowned => f.write_str("was free"),
            Self::OwnerSilent(node) => write!(f, "no hello from {node}"),
            Self::HandedOver(node) => write!(f, "handed over by {node}"),
            Self::Released(node) => write!(f, "released by {node}"),
            Self::LeaseExpired => f.write_str("got the Lease, no hello from any node"),
            Self::Restarted => f.write_str("kube-vip restarted on this node"),
            Self::Regrouped => f.write_str("this node had the addresses in another group"),
        }
    }
}

/// Owned VIP groups, by interface.
pub type OwnershipByInterface = BTreeMap<InterfaceName, Ownership>;

/// How long the kernel answers for a process that was asked to end.
pub const RESTART_TIME: Duration = Duration::from_secs(30);
/// How long other nodes wait for it where only routes lead to its addresses. They take over before routers drop these.
pub const ROUTED_RESTART_TIME: Duration = Duration::from_secs(25);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn takeover_is_a_move_only_after_another_owner() {
        let [n1, n2] = ["n1", "n2"].map(|name| NodeName(name.to_owned()));
        for (reason, recorded_owner, is_move) in [
            (TakeoverReason::Unowned, None, false),
            (TakeoverReason::Unowned, Some("n1"), false),
            (TakeoverReason::Unowned, Some("n2"), true),
            (TakeoverReason::LeaseExpired, None, false),
            (TakeoverReason::LeaseExpired, Some("n2"), true),
            (TakeoverReason::Restarted, Some("n1"), false),
            (TakeoverReason::Regrouped, Some("n1"), false),
            (TakeoverReason::Released(n1.clone()), Some("n1"), false),
            (TakeoverReason::HandedOver(n2.clone()), None, true),
            // Without the API server, n2 could not write its name.
            (TakeoverReason::OwnerSilent(n2), Some("n1"), true),
        ] {
            assert_eq!(reason.is_move_to(&n1, recorded_owner), is_move, "{reason:?}");
        }
    }
}
