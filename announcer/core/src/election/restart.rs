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
//! replaced as fast as ever. A new process says nothing before it knows what it owns: its first hello would end what the
//! hellos of the old one promised. A node that has taken an address all the same sees to it that the kernel hears of that:
//! see `unheard.rs`.

use crate::election::{HelloElection, OurRole};
use crate::model::hello::GroupId;
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::Role;
use types::state_machine::Time;

/// Longest wait of a new process for the API server, before it takes back what it knows of.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// Number of hellos that announce the restart, in case some are lost.
const RESTART_HELLOS: u8 = 3;

/// State of a restart in place.
#[derive(Debug, Clone, Default)]
pub(super) struct Restart {
    /// Addresses that the kernel still answers for, since the process before this one ended.
    left_to_kernel: BTreeSet<Vip>,
    /// Number of hellos that have announced that this process restarts.
    hellos_sent: u8,
}

impl Restart {
    pub(super) const fn new(left_to_kernel: BTreeSet<Vip>) -> Self {
        Self { left_to_kernel, hellos_sent: 0 }
    }

    /// Returns whether this process has not yet taken back what the one before it left to the kernel.
    pub(super) fn is_waiting(&self) -> bool {
        !self.left_to_kernel.is_empty()
    }

    /// Returns when a new process stops waiting for the API server.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.is_waiting().then_some(Time::START + MAX_WAIT)
    }

    /// Returns the addresses among `vips` that the kernel still answers for.
    pub(super) fn left_to_kernel(&self, vips: &BTreeSet<Vip>) -> BTreeSet<Vip> {
        self.left_to_kernel.intersection(vips).copied().collect()
    }
}

impl HelloElection {
    /// Returns whether this process shuts down and leaves all groups that it still owns to the kernel.
    pub(super) fn is_restarting(&self, now: Time) -> bool {
        let mut owned = self.groups.iter().filter(|(_, state)| state.held().is_some()).peekable();
        self.desired.shutting_down
            && owned.peek().is_some()
            && owned.all(|(group_id, _)| self.stays_installed(now, *group_id))
    }

    /// Returns whether the addresses of an owned group stay on the interface when this process ends.
    ///
    /// A node that should not have the group hands it over, and so does one whose kernel would not fall silent by itself. With
    /// a node of version 0.1.0 on the segment all of them do: that takes over after 1.5 s even if the kernel answers.
    pub(super) fn stays_installed(&self, now: Time, group_id: GroupId) -> bool {
        // Without addresses there is nothing to leave, and the process cleans up behind itself.
        let group = self.desired.groups.get(&group_id).filter(|it| !it.l2_vips().is_empty());
        let Some(group) = group else { return false };
        let is_serving = self
            .groups
            .get(&group_id)
            .and_then(|state| state.held())
            .is_some_and(|held| held.all_installed && held.handover.is_none());
        let ends_with_process =
            self.settings.policy.hand_over_at_shutdown && group.role == Role::ControlPlane;
        self.desired.shutting_down
            && is_serving
            && !ends_with_process
            && !self.installed.unfenced
            && !self.installed.must_hand_over
            && self.is_settled(now)
            && self.our_rank_key(group_id, group).is_some_and(|it| it.health.is_healthy())
            && self.members.all().all(|(_, member)| member.answer_time.is_some())
    }

    /// Records that a hello has announced the restart.
    pub(super) const fn count_restart_hello(&mut self) {
        self.restart.hellos_sent = self.restart.hellos_sent.saturating_add(1);
    }

    /// Returns whether the members know that the kernel answers while this process restarts.
    pub(super) const fn has_announced_restart(&self) -> bool {
        self.restart.hellos_sent >= RESTART_HELLOS
    }

    /// Takes back the groups whose addresses the kernel still has. Returns whether it is too early to decide about
    /// groups.
    pub(super) fn take_back_groups(&mut self, now: Time) -> bool {
        if !self.restart.is_waiting() {
            return false;
        }
        let is_known = self.is_settled(now)
            && !self.desired.incomplete
            && (self.recorded_owners.is_some() || !self.has_services());
        if !is_known && now < Time::START + MAX_WAIT {
            self.timers.needs_evaluation = false;
            return true;
        }
        let groups = Arc::clone(&self.desired.groups);
        for (group_id, group) in groups.iter() {
            if self.may_take_back(now, *group_id, group) {
                let reason = TakeoverReason::Restarted;
                self.take_over(now, *group_id, group, reason, Duration::ZERO);
            }
        }
        self.restart.left_to_kernel.clear();
        self.hello_queue.send_now();
        self.timers.needs_evaluation = true;
        false
    }

    fn has_services(&self) -> bool {
        self.desired.groups.values().any(|it| it.role == Role::Services)
    }

    /// Returns whether the kernel still answers for the group, and nobody else does.
    fn may_take_back(&self, now: Time, group_id: GroupId, group: &VipGroup) -> bool {
        let is_not_owner = self
            .groups
            .get(&group_id)
            .is_none_or(|state| matches!(state.our_role, OurRole::NotOwner));
        let has_live_owner = self
            .members
            .claimant(group_id, now)
            .is_some_and(|(_, claimant, _)| !claimant.is_silent(now));
        is_not_owner
            && !has_live_owner
            && !self.desired.shutting_down
            && self.interface.carrier
            && !self.restart.left_to_kernel(group.l2_vips()).is_empty()
            && self.our_rank_key(group_id, group).is_some()
            && self.blocked_by_lease_until(now, group_id).is_none()
    }
}
