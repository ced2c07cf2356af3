//! Restart in place: a process that is asked to end leaves its addresses to the kernel, and the next process of this node
//! takes them back.
//!
//! ```text
//!   old process   SIGTERM: "owner, my kernel answers for 30 s" -- ends
//!   kernel                                                        answers, unless another node is heard with the address
//!   new process                                                      listens -- owns what the kernel still has -- "owner"
//! ```
//!
//! Other members keep asking the kernel of the silent owner, as after any silence, so a node that is lost meanwhile is
//! replaced. So is one that no longer serves, as during a reboot (`restart_check`). A new process says nothing
//! before it knows what it owns: its first hello would end what the hellos of the old one promised.

use crate::election::members::Member;
use crate::election::ranking::{RankKey, Ranking};
use crate::election::{GroupState, HelloElection};
use crate::model::arp_budget::Purpose;
use crate::model::heard_members::OwnersByGroup;
use crate::model::hello::GroupId;
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::Role;
use types::state_machine::Time;

/// Longest wait of a new process for the API server, before it takes back what it knows of.
const TAKE_BACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of hellos that announce the restart, in case some are lost.
const RESTART_HELLOS: u8 = 3;

/// State of a restart in place.
#[derive(Debug, Clone, Default)]
pub(super) struct Restart {
    /// Addresses that the kernel still answers for, since the process before this one ended.
    left_to_kernel: BTreeSet<Vip>,
    /// End of the wait for the API server. The election may begin long after the process, and has to listen first.
    waits_until: Option<Time>,
    /// Number of hellos that have announced that this process restarts.
    hellos_sent: u8,
    /// The time from which the ARP frames of this process no longer count against the cap on the ARP rate.
    budget_free_at: Option<Time>,
}

impl Restart {
    pub(super) const fn new(left_to_kernel: BTreeSet<Vip>) -> Self {
        Self { left_to_kernel, waits_until: None, hellos_sent: 0, budget_free_at: None }
    }

    /// Returns whether this process has not yet taken back what the one before it left to the kernel.
    pub(super) fn is_waiting(&self) -> bool {
        !self.left_to_kernel.is_empty()
    }

    /// Returns when a new process stops waiting for the API server.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.is_waiting().then_some(self.waits_until.unwrap_or(Time::START))
    }

    /// Returns the addresses among `vips` that the kernel still answers for.
    pub(super) fn left_to_kernel(&self, vips: &BTreeSet<Vip>) -> BTreeSet<Vip> {
        self.left_to_kernel.intersection(vips).copied().collect()
    }
}

impl HelloElection {
    /// Returns whether this process shuts down and leaves all groups that it still owns to the kernel.
    pub(super) fn is_restarting(&self, now: Time) -> bool {
        self.desired.shutting_down
            && !self.index.owned.is_empty()
            && self.index.owned.iter().all(|group_id| self.stays_installed(now, *group_id))
    }

    /// Returns whether the addresses of an owned group stay on the interface when this process ends (E34).
    ///
    /// A node that should not have the group hands it over, and so does one whose kernel would not fall silent by itself.
    pub(super) fn stays_installed(&self, now: Time, group_id: GroupId) -> bool {
        let Some(group) = self.desired.groups.get(&group_id) else { return false };
        let ranking = self.ranking(now, group_id, group);
        // That the whole node shuts down is only a guess, so give the group up for that reason only if
        // another node can serve it.
        if self.desired.is_node_stopping && ranking.has_serving_candidate() {
            return false;
        }
        let can_stay = if group.routed {
            self.desired.kept_groups.contains(&group_id)
        } else {
            // Without addresses there is nothing to leave, and the process cleans up behind itself.
            !group.vips.is_empty() && !self.installed.unfenced && !self.installed.must_hand_over
        };
        let is_serving =
            self.held(group_id).is_some_and(|held| held.all_installed && held.handover.is_none());
        let ends_with_process =
            self.options.policy.hand_over_at_shutdown && group.role == Role::ControlPlane;
        self.desired.shutting_down
            && is_serving
            && can_stay
            && !ends_with_process
            && self.is_settled(now)
            && self.keeps_over_restart(ranking)
    }

    /// Returns whether the health of this node lets it keep a group from one process to the next (E34, E62). It need not be
    /// healthy: kubeadm gives the exclude label to all control planes, and a move between those gains nothing.
    pub(super) fn keeps_over_restart(&self, ranking: Ranking<'_>) -> bool {
        let Some(our_key) = ranking.our_key() else { return false };
        // A node that cannot serve has to hand over when another one recovers, and without a process it could not.
        if !ranking.group.role.can_serve(our_key.health) {
            return false;
        }
        // A cordon announces that the node goes away, so any other node that can serve is the better place for its Services.
        if self.desired.is_cordoned && ranking.group.role == Role::Services {
            return !ranking.has_serving_candidate();
        }
        self.better_candidate(ranking, our_key, |_| true).is_none()
    }

    /// Returns the groups of members without a process for which this node is next in rank. It checks
    /// whether they are still served (E34).
    pub(super) fn restarting_owners_to_check(&self, now: Time) -> OwnersByGroup {
        let mut owners = OwnersByGroup::new();
        for member in self.members.all().filter(|member| member.yields_to_new_owner(now)) {
            // A member whose kernel is silent is replaced anyway, and needs no check. If a member has
            // announced its shutdown, the check begins at once, while its pods can still be reached.
            if !member.shutting_down && !self.is_kernel_alive(now, member) {
                continue;
            }
            for group_id in self.unreplaced_claims(now, member) {
                let Some(group) = self.desired.groups.get(&group_id) else { continue };
                if group.routed {
                    continue;
                }
                let ranking = self.ranking(now, group_id, group);
                if ranking.our_key().is_some_and(|key| ranking.rank(key, Some(member.id)) == 0) {
                    owners.insert(group_id, member.sender.node.clone());
                }
            }
        }
        owners
    }

    /// Returns whether the kernel of the silent `owner` answers for a group that is not served
    /// there any more, and that this node can serve (E34).
    pub(super) fn should_replace_restarting_owner(
        &self,
        ranking: Ranking<'_>,
        our_key: RankKey,
        owner: &Member,
    ) -> bool {
        let Ranking { now, group_id, group, .. } = ranking;
        let is_unserved = self.desired.unserved_groups.get(&group_id) == Some(&owner.sender.node);
        // The check has found a listening port here. That says nothing about kube-proxy, and an API
        // server listens before it is ready.
        let can_serve = group.role.can_serve(our_key.health);
        // Answers from the owner's kernel prove that this node is not cut off. If it were, the TCP handshakes
        // of its check would fail even though the owner still serves.
        let is_heard = self.is_kernel_alive(now, owner);
        is_unserved && owner.yields_to_new_owner(now) && can_serve && is_heard
    }

    /// Returns until when a group that is reached by routes alone is left to a member that restarts (E62). No
    /// kernel answers for a routed group, so the member's next process finds no addresses to take back. It
    /// acquires the group as if it had no owner, and the other members have to wait so that they do not take
    /// it first.
    pub(super) fn left_to_restarting_owner_until(
        &self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
    ) -> Option<Time> {
        if !group.routed || self.members.live_claimant(group_id, now).is_some() {
            return None;
        }
        let owner = self.members.all().find(|member| {
            now < member.keeps_groups_until && member.kept_groups.contains(&group_id)
        })?;
        group.nodes.may_serve(&owner.sender.node).then_some(owner.keeps_groups_until)
    }

    /// Records that a hello has announced the restart.
    pub(super) fn count_restart_hello(&mut self, now: Time) {
        self.restart.hellos_sent = self.restart.hellos_sent.saturating_add(1);
        // Once this process has ended, the members probe its kernel, and a switch counts the answers.
        let free_at = self.budget.leave_to_kernel(now);
        self.restart.budget_free_at.get_or_insert(free_at);
    }

    /// Returns whether the members know that the kernel answers while this process restarts, and the cap on
    /// the ARP rate has room for those answers.
    pub(super) fn is_ready_to_restart(&self, now: Time) -> bool {
        self.restart.hellos_sent >= RESTART_HELLOS
            && self.restart.budget_free_at.is_some_and(|at| at <= now)
    }

    /// Takes back the groups whose addresses the kernel still has. Returns whether it is too early to decide about
    /// groups (E35).
    pub(super) fn take_back_groups(&mut self, now: Time) -> bool {
        if !self.restart.is_waiting() {
            return false;
        }
        let is_known = self.is_settled(now)
            && !self.desired.incomplete
            && (self.recorded_owners.is_some() || !self.has_services());
        let waits_until = *self.restart.waits_until.get_or_insert(now + TAKE_BACK_TIMEOUT);
        // The fence of a killed process closes within seconds, and only a hello opens it again.
        let is_urgent =
            self.is_settled(now) && self.options.take_back_by.is_some_and(|at| now >= at);
        if !is_known && !is_urgent && now < waits_until {
            self.flags.needs_evaluation = false;
            return true;
        }
        let groups = Arc::clone(&self.desired.groups);
        for (group_id, group) in groups.iter() {
            if self.may_take_back(now, *group_id, group) {
                self.take_over(now, *group_id, group, TakeoverReason::Restarted.into());
            }
        }
        self.count_answers_of_kernel(now);
        self.restart.left_to_kernel.clear();
        self.hello_queue.mark_urgent();
        self.flags.needs_evaluation = true;
        false
    }

    /// Uses up the budget for probes. Until now the kernel has answered those of other members, and a switch counts those frames, too.
    pub(super) fn count_answers_of_kernel(&self, now: Time) {
        let owned = self.ownership.groups.values().flat_map(|group| &group.vips);
        for family in
            BTreeSet::from_iter(owned.chain(&self.restart.left_to_kernel).map(|vip| vip.family()))
        {
            while self.budget.take(now, family, Purpose::Check).is_ok() {}
        }
    }

    fn has_services(&self) -> bool {
        self.desired.groups.values().any(|group| group.role == Role::Services)
    }

    /// Returns whether the kernel still answers for the group, and nobody else does.
    fn may_take_back(&self, now: Time, group_id: GroupId, group: &VipGroup) -> bool {
        self.groups.get(&group_id).is_none_or(GroupState::is_idle)
            && self.members.live_claimant(group_id, now).is_none()
            && !self.desired.shutting_down
            && self.interface.carrier
            && !self.restart.left_to_kernel(group.l2_vips()).is_empty()
            && self.ranking(now, group_id, group).our_key().is_some()
            && self.lease(now, group_id).blocked_until().is_none()
    }
}
