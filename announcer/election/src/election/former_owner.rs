//! What becomes of the connections of addresses that this node loses without a handover (E31).
//!
//! Once another node has such an address, this one is a former owner: it goes on serving the connections of a Service, and resets
//! those of the control plane. Until then it does neither.

use crate::election::{GroupState, HelloElection, ReleaseReason};
use crate::model::hello::GroupId;
use types::kubernetes::Role;
use types::state_machine::Time;

impl HelloElection {
    /// Records what losing a group means for its connections. Has to be called while the group is still held.
    pub(super) fn note_loss(&mut self, now: Time, group_id: GroupId, reason: &ReleaseReason) {
        let Some(group) = self.desired.groups.get(&group_id) else { return };
        let Some(held) = self.groups.get(&group_id).and_then(GroupState::held) else { return };
        if group.role == Role::Services && held.provisional.is_some() {
            // A provisional owner has been cut off since it took the group, so it has no client connections.
            return;
        }
        let lacks_successor = match reason {
            ReleaseReason::NoCarrier
            | ReleaseReason::Isolated
            | ReleaseReason::DuplicateNodeName => true,
            ReleaseReason::ShutDown | ReleaseReason::NotEligible
                if group.role == Role::ControlPlane =>
            {
                // The successor for a route may be on another segment, and in a cluster it may be the original kube-vip.
                let hears_all = self.desired.is_single_node
                    || (self.options.policy.unicast_to_peers && !group.routed);
                hears_all && self.ranking(now, group_id, group).candidates().next().is_none()
            }
            _ => false,
        };
        if lacks_successor {
            self.ownership.without_successor.extend(&group.vips);
        } else if matches!(reason, ReleaseReason::HigherEpoch(_)) && group.role == Role::Services {
            self.regrouping.given.extend(&held.free_vips);
        }
    }

    /// Records that a group has an owner: this node again, or another.
    pub(super) fn note_successor(&mut self, group_id: GroupId, is_other_node: bool) {
        let dropped = &mut self.ownership.without_successor;
        let Some(group) = self.desired.groups.get(&group_id) else { return };
        let replaced = Vec::from_iter(dropped.intersection(&group.vips).copied());
        if replaced.is_empty() {
            return;
        }
        for vip in &replaced {
            dropped.remove(vip);
        }
        self.revision = self.revision.wrapping_add(1);
        if is_other_node && group.role == Role::Services && !group.routed {
            self.regrouping.given.extend(replaced);
        }
    }
}
