//! Owners of VIP groups according to Leases, or to the raft log.

use crate::model::hello::{Epoch, GroupId, GroupName};
use std::collections::BTreeMap;
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Expiry of a Lease that is not known to expire.
pub const NEVER_EXPIRES: Time = Time::at(Duration::MAX);

/// Owners according to all Leases; a group that is missing has no owner.
pub type RecordedOwners = BTreeMap<GroupId, RecordedOwner>;

/// Owner of one group according to its Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedOwner {
    /// Holder of the Lease.
    pub holder: GroupHolder,
    /// Expiry by the local clock, counted from the last observed change of the Lease. For our own Lease it is counted
    /// from the time the write was sent, and shorter. The Lease of a legacy kube-vip node expires only if a later
    /// answer of the API has confirmed that.
    pub expires_at: Time,
}

impl RecordedOwner {
    /// Returns whether a legacy kube-vip node holds it, and is not known to have let it expire.
    pub fn is_held_by_legacy_node(&self) -> bool {
        matches!(self.holder, GroupHolder::LegacyKubeVip(_)) && self.expires_at == NEVER_EXPIRES
    }
}

/// Holder of a group according to its Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupHolder {
    /// A node that sends hellos.
    HelloNode {
        /// Name of the node.
        node: NodeName,
        /// Epoch of its ownership.
        epoch: Epoch,
    },
    /// A legacy kube-vip node, without hellos: respected until its Lease expires.
    LegacyKubeVip(String),
    /// No holder: the Lease was released.
    Released {
        /// Epoch of the last ownership.
        epoch: Epoch,
    },
}

impl GroupHolder {
    /// Returns the recorded epoch.
    #[must_use]
    pub const fn epoch(&self) -> Option<Epoch> {
        match self {
            Self::HelloNode { epoch, .. } | Self::Released { epoch } => Some(*epoch),
            Self::LegacyKubeVip(_) => None,
        }
    }
}

/// Returns the part of the name that begins with a Lease, if it has one.
pub fn lease_path(group_name: &GroupName) -> Option<&str> {
    // No Service can be in a group of the second kind, whatever Lease it names.
    ["lease:", "control-plane:"].iter().find_map(|kind| group_name.0.strip_prefix(kind))
}

/// Returns whether the group is named by a Lease, and not by an address.
pub fn is_named_by_lease(group_name: &GroupName) -> bool {
    lease_path(group_name).is_some()
}
