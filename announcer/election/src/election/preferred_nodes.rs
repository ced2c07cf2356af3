//! Returns a group to one of its preferred nodes, once that has been healthy for a minute: a node that keeps failing must not move the
//! addresses each time it comes back.

use crate::election::HelloElection;
use crate::election::peer_vips::{Advantage, Successors};
use crate::election::timers::Timer;
use crate::model::hello::{GroupId, SenderId};
use crate::model::vip_groups::VipGroup;
use std::collections::BTreeSet;
use std::time::Duration;
use types::state_machine::Time;

/// Time for which a preferred node has to be a healthy candidate before it gets the group.
const PREFERRED_NODE_DELAY: Duration = Duration::from_secs(60);

impl HelloElection {
    /// Returns whether the group has preferred nodes, and this node is none of them.
    pub(super) fn prefers_other_nodes(&self, group: &VipGroup) -> bool {
        !group.preferred_nodes.is_empty()
            && !group.preferred_nodes.contains(&self.options.sender.node)
    }

    /// Notes which preferred nodes could have an owned group, and returns those for which that has lasted long enough (E58).
    pub(super) fn update_preferred_nodes(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
    ) -> BTreeSet<SenderId> {
        let mut due = BTreeSet::new();
        // Peers outside a cluster say themselves whether they are preferred (E52).
        if self.desired.peer_vips.contains_key(&group_id) {
            return due;
        }
        let successors = self.healthy_preferred_nodes(now, group_id, group);
        for ((id, ..), since) in &successors {
            let due_at = *since + PREFERRED_NODE_DELAY;
            if now >= due_at {
                due.insert(*id);
            } else {
                self.timers.set_no_later(Timer::Handover, due_at);
            }
        }
        if let Some(state) = self.groups.get_mut(&group_id)
            && let Some(held) = state.held_mut()
        {
            held.successors = successors;
        }
        due
    }

    /// Returns the healthy candidates that the group prefers to this node, and since when they have been that.
    fn healthy_preferred_nodes(
        &self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
    ) -> Successors {
        let mut successors = Successors::new();
        if !self.prefers_other_nodes(group) {
            return successors;
        }
        let Some(held) = self.held(group_id) else { return successors };
        for (member, theirs) in self.ranking(now, group_id, group).candidates() {
            if theirs.is_preferred.0 && theirs.health_with_access.is_healthy() {
                let key = (member.id, member.process_start, Advantage::Preferred);
                // It may lack the pool or its interface, and would otherwise be asked every second for ever.
                let has_refused = held.handover.as_ref().is_some_and(|offer| {
                    offer.to == member.sender && !offer.accepted && now >= offer.until
                });
                let since = match held.successors.get(&key) {
                    Some(since) if !has_refused => *since,
                    _ => now,
                };
                successors.insert(key, since);
            }
        }
        successors
    }
}
