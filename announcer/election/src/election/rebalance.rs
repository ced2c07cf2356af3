//! Rebalances groups some time after nodes have joined or left: slowly, and with as few handovers as possible.

use crate::election::timers::Timer;
use crate::election::{HelloElection, OnRefusal};
use crate::model::hello::{GroupId, Sender};
use crate::model::vip_groups::VipGroup;
use std::collections::BTreeSet;
use std::time::Duration;
use types::kubernetes::{Access, NodeHealth, Role};
use types::state_machine::Time;

/// Time without a change of members before rebalancing begins.
const REBALANCE_SETTLE_TIME: Duration = Duration::from_secs(60);
/// Time between two handovers on the whole segment, because only the node with the most groups hands over.
const REBALANCE_INTERVAL: Duration = Duration::from_millis(50);
/// Interval of checks while the groups are balanced.
const BALANCE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl HelloElection {
    /// Hands one group over to the node with the fewest, if this node has the most and the difference is large enough (E30).
    pub(super) fn rebalance(&mut self, now: Time) {
        if !self.options.rebalance
            || self.desired.shutting_down
            || self.timers.is_running(Timer::Rebalance, now)
        {
            return;
        }
        let settled_at = self.members.changed_at + REBALANCE_SETTLE_TIME;
        if now < settled_at {
            self.timers.set(Timer::Rebalance, settled_at);
            return;
        }
        self.timers.set(Timer::Rebalance, now + BALANCE_CHECK_INTERVAL);
        if let Some((group_id, to)) = self.next_rebalance(now) {
            self.offer_handover(now, group_id, to, BTreeSet::new(), OnRefusal::Keep);
            self.timers.set(Timer::Rebalance, now + REBALANCE_INTERVAL);
        }
    }

    fn next_rebalance(&self, now: Time) -> Option<(GroupId, Sender)> {
        let our_count = u32::try_from(self.index.owned.len()).unwrap_or(u32::MAX);
        if self.desired.health.services != NodeHealth::HEALTHY {
            return None;
        }
        let mut others: Vec<_> = self
            .members
            .live(now)
            .filter(|member| !member.shutting_down)
            .filter(|member| self.is_candidate(member, Role::Services))
            .filter(|member| member.health.services == NodeHealth::HEALTHY)
            .filter(|member| member.health.services_access != Access::Lost)
            .collect();
        let fullest = others.iter().map(|member| (member.owned_count, member.id)).max()?;
        let total =
            others.iter().fold(our_count, |sum, member| sum.saturating_add(member.owned_count));
        let nodes = u32::try_from(others.len()).unwrap_or(u32::MAX).saturating_add(1);
        if (our_count, self.our_id) <= fullest {
            return None;
        }
        // Fewest groups first; that node may not be eligible for any of ours.
        others.sort_by_key(|member| (member.owned_count, member.id));
        let mut emptier = others
            .iter()
            .take_while(|member| is_unbalanced(our_count, member.owned_count, total, nodes));
        emptier
            .find_map(|member| Some((self.movable_group(&member.sender)?, member.sender.clone())))
    }

    /// Returns the first owned group of Services that `to` is eligible for, and that is not being handed over.
    fn movable_group(&self, to: &Sender) -> Option<GroupId> {
        let is_eligible = |group: &VipGroup| {
            // It would come back a minute later (E58).
            let leaves_preferred_nodes = group.preferred_nodes.contains(&self.options.sender.node)
                && !group.preferred_nodes.contains(&to.node);
            group.role == Role::Services
                && !leaves_preferred_nodes
                && group.nodes.health_of(&to.node) == Some(NodeHealth::HEALTHY)
        };
        let found = self.groups.iter().find(|(group_id, state)| {
            let is_movable =
                state.held().is_some_and(|held| held.handover.is_none() && held.all_installed);
            is_movable && self.desired.groups.get(group_id).is_some_and(|group| is_eligible(group))
        });
        found.map(|(group_id, _)| *group_id)
    }
}

/// Returns whether the fullest node has more than 1.2 times the average, or the emptiest less than 0.8 times. A
/// difference of one group is never worth a handover.
fn is_unbalanced(most: u32, least: u32, total: u32, nodes: u32) -> bool {
    let (most, least) = (u64::from(most), u64::from(least));
    let (total, nodes) = (u64::from(total), u64::from(nodes));
    let too_full = most.saturating_sub(1) * nodes * 10 > total * 12;
    let too_empty = (least + 1) * nodes * 10 < total * 8;
    most > least + 1 && (too_full || too_empty)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_differences_are_not_worth_a_handover() {
        assert!(!is_unbalanced(111, 100, 1_000, 10), "within bounds");
        assert!(is_unbalanced(130, 90, 1_000, 10), "somebody has too much");
        assert!(is_unbalanced(111, 0, 1_000, 10), "somebody has nothing");
        assert!(!is_unbalanced(2, 1, 3, 2), "one more is as even as it gets");
        assert!(!is_unbalanced(1, 0, 1, 2), "one group has one owner");
    }
}
