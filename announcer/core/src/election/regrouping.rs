//! Keeps addresses installed while they move from the default group to that of a pool or a subnet, so that their connections go on.
//!
//! Only the default group stays owned when its addresses leave. Any other is released, and a node that has not seen the edit yet would
//! take it over and install the addresses, too.

use crate::election::HelloElection;
use crate::model::hello::GroupId;
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use std::sync::Arc;
use types::state_machine::Time;

impl HelloElection {
    /// Takes over the groups whose addresses this node has had in the default group until now (E59). Call it before that group
    /// forgets them.
    pub(super) fn take_regrouped_addresses(&mut self, now: Time) {
        if !self.flags.needs_address_check || !self.is_settled(now) || self.desired.shutting_down {
            return;
        }
        let groups = Arc::clone(&self.desired.groups);
        for (group_id, group) in groups.iter() {
            if !self.has_all_in_default_group(group) || !self.may_take_early(now, *group_id, group)
            {
                continue;
            }
            // One epoch is left out: the first in rank may be taking the group at this moment.
            let claimed_epoch = self.members.highest_epoch(*group_id);
            let state = self.group_mut(*group_id);
            state.highest_epoch = state.highest_epoch.max(claimed_epoch).next();
            self.take_over(now, *group_id, group, TakeoverReason::Unowned.into());
            if let Some(held) = self.held_mut(*group_id) {
                held.free_vips.clone_from(group.l2_vips());
            }
        }
    }

    /// Returns whether this node has all addresses of `group`. A member that claims the group is then only waiting for them.
    fn has_all_in_default_group(&self, group: &VipGroup) -> bool {
        let Some(default_id) = self.desired.candidate_groups.services else { return false };
        let Some(held) = self.held(default_id) else { return false };
        held.provisional.is_none()
            && group.name.is_of_pool_or_subnet()
            && !group.l2_vips().is_empty()
            && group.l2_vips().is_subset(&held.free_vips)
    }

    fn may_take_early(&self, now: Time, group_id: GroupId, group: &VipGroup) -> bool {
        let ranking = self.ranking(now, group_id, group);
        // A node that is no candidate takes the group only to hand it over (E28).
        let has_candidate = ranking.our_key().is_some() || ranking.candidates().next().is_some();
        has_candidate
            && self.held(group_id).is_none()
            && self.lease(now, group_id).blocked_until().is_none()
    }
}
