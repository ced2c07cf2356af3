//! What is heard of other members, for those who read and write Leases: where hellos tell it, the API server need not be
//! asked.

use crate::election::failure_detector::MAX_TIMEOUT;
use crate::election::members::Member;
use crate::election::timers::Timer;
use crate::election::{ElectionEvent, HelloElection, Output};
use crate::model::heard_members::{HeardMembers, HeardNodes};
use crate::model::hello::GroupId;
use crate::model::recorded_owners::is_named_by_lease;
use crate::model::segment_size::is_large_segment;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{Access, Role};
use types::state_machine::Time;

/// Number of other live members from which on the loss of one leaves a witness for its successor.
const MIN_WITNESSES: usize = 2;
/// Time after the end of a silence in which the next one may be another delay.
const FLAP_MEMORY: Duration = Duration::from_secs(10);

impl HelloElection {
    /// Returns what is heard of other members; another pointer after each change.
    #[must_use]
    pub const fn heard_members(&self) -> &Arc<HeardMembers> {
        &self.heard_members
    }

    /// Updates [`Self::heard_members`]. Members that join, leave or fall silent cause an evaluation, and so this.
    pub(super) fn update_heard_members(&mut self, now: Time) {
        let silent = self.members.all().filter(|member| member.is_silent(now));
        let next_change =
            silent.map(|member| self.heard_until(member)).filter(|at| *at > now).min();
        if let Some(at) = next_change {
            self.timers.set_no_later(Timer::Evaluation, at);
        }
        let heard_members = || self.members.all().filter(|member| now < self.heard_until(member));
        let is_owner_heard = |group_id: &GroupId| {
            let owner = self.members.claimant(*group_id, now);
            owner.is_some_and(|(owner, _)| now < self.heard_until(owner))
        };
        let named = self.desired.groups.iter().filter(|(_, group)| is_named_by_lease(&group.name));
        let announcers =
            || heard_members().filter(|member| self.is_candidate(member, Role::Services));
        let running = announcers().filter(|member| !member.shutting_down);
        let confirmed =
            announcers().filter(|member| member.health.services_access == Access::Confirmed);
        let without_session = announcers().filter(|member| {
            member.health.lacks_only_bgp && member.health.services_access == Access::Lost
        });
        let service_candidates =
            self.members.all().filter_map(|member| member.candidate_groups.services);
        let lossy = self.members.all().filter(|member| member.loss.is_lasting);
        // Nobody here can cordon a node of another cluster. Peers outside a cluster hear only their own.
        let lossy = lossy.filter(|member| {
            self.is_of_this_cluster(member.candidate_groups) || !self.desired.peer_vips.is_empty()
        });
        let heard = HeardMembers {
            nodes: announcers().map(|member| member.sender.node.clone()).collect(),
            running_nodes: running.map(|member| member.sender.node.clone()).collect(),
            confirmed_nodes: confirmed.map(|member| member.sender.node.clone()).collect(),
            nodes_without_session: without_session
                .map(|member| member.sender.node.clone())
                .collect(),
            node_macs: announcers().flat_map(|member| &member.macs).copied().collect(),
            interfaces_by_node: HeardNodes::new(),
            owned_groups: named.map(|(id, _)| *id).filter(is_owner_heard).collect(),
            service_candidates: service_candidates.collect(),
            has_witnesses: heard_members().count() >= MIN_WITNESSES,
            address_conflicts: self.heard_members.address_conflicts,
            restarting_owners: self.restarting_owners_to_check(now),
            lossy_nodes: lossy.map(|member| member.sender.node.clone()).collect(),
        };
        if heard != *self.heard_members {
            self.heard_members = Arc::new(heard);
        }
    }

    /// Returns until when `member` counts as heard without another hello (E5). Each change makes every node plan again and ping
    /// all others. On a large segment that work would make more members late, so one that keeps falling silent is given more time.
    fn heard_until(&self, member: &Member) -> Time {
        let is_flapping =
            member.returned_at.is_some_and(|at| member.received_at < at + FLAP_MEMORY);
        if is_flapping && is_large_segment(self.members.count()) {
            member.silent_at().max(member.last_hello_at + MAX_TIMEOUT)
        } else {
            member.silent_at()
        }
    }

    /// Counts the address conflicts among the outputs.
    pub(super) fn count_address_conflicts(&mut self, outputs: &[Output]) {
        let is_conflict = |output: &&Output| {
            matches!(output, Output::Report(ElectionEvent::AddressConflict { .. }))
        };
        let count = outputs.iter().filter(is_conflict).count();
        if count > 0 {
            let heard = Arc::make_mut(&mut self.heard_members);
            heard.address_conflicts += u64::try_from(count).unwrap_or(1);
        }
    }
}
