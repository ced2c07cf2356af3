//! Decides which groups to take over, after every relevant input and when a wait has ended.

use crate::election::connectivity::ISOLATED_AFTER;
use crate::election::failure_detector::MAX_TIMEOUT;
use crate::election::kernel_probe::{ANSWER_CUTOFF, KernelStatus, answer_time_of};
use crate::election::members::{Member, MemberClaim};
use crate::election::ranking::{PROBING_RANKS, RankKey, Ranking};
use crate::election::timers::Timer;
use crate::election::{GroupState, HelloElection};
use crate::model::hello::{Epoch, GroupId, ReportedState};
use crate::model::recorded_owners::GroupHolder;
use crate::model::segment_size::is_large_segment;
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{NodeHealth, Role};
use types::state_machine::Time;

/// Longest wait for the first view of the Leases before a group without owner is taken over.
const LEASE_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Wait for a "released" message after an owner stopped claiming a group.
pub(super) const RELEASE_GRACE: Duration = Duration::from_millis(100);
/// Time that an unhealthy owner on another segment has to hand a group over to a member there, and to update the Lease,
/// before a node of this segment takes it.
const REMOTE_HANDOVER_DELAY: Duration = Duration::from_secs(2);
/// Time that a failing node leaves to healthy ones for a group that never had an owner.
const FAILING_NODE_DELAY: Duration = Duration::from_secs(3);
/// The same for a group that was released. It is longer than the restart of a healthy node.
const FAILING_NODE_DELAY_AFTER_RELEASE: Duration = Duration::from_secs(15);
/// Interval at which missing information is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Hello intervals for which a node goes on asking if all other candidates are silent, too.
const UNCONFIRMED_INTERVALS: u32 = 2;

/// Result of the evaluation of one group.
struct Evaluation {
    decision: Decision,
    /// New value of [`GroupState::unowned_since`].
    unowned_since: Option<(Time, TakeoverReason)>,
}

/// What to do about one group.
enum Decision {
    /// Nothing, until new input arrives.
    DoNothing,
    /// Send hellos more often: this node is the first in rank behind a live owner.
    StandBy,
    /// Evaluate again at this time.
    WaitUntil(Time),
    TakeOver(Takeover),
    /// Request hellos, since there is no witness. With the takeover that the Lease allows all the same, if any.
    RequestHellos(Option<Takeover>),
}

/// Cause of a takeover.
pub(super) struct Takeover {
    pub(super) reason: TakeoverReason,
    /// Time since the last hello of the previous owner; zero if it was not silent.
    pub(super) owner_silence: Duration,
    /// This node may be the one that is cut off (E48).
    pub(super) is_provisional: bool,
}

impl From<TakeoverReason> for Takeover {
    fn from(reason: TakeoverReason) -> Self {
        Self { reason, owner_silence: Duration::ZERO, is_provisional: false }
    }
}

impl HelloElection {
    /// Takes over groups that are due, and releases those that are not wanted any more.
    pub(super) fn evaluate_groups(&mut self, now: Time) {
        let is_due = self.timers.is_expired(Timer::Evaluation, now);
        let is_silence_due = self.members.has_fallen_silent(self.times.last_timeout_at, now);
        if !(self.flags.needs_evaluation || is_due || is_silence_due) {
            return;
        }
        self.flags.needs_evaluation = false;
        self.flags.has_first_rank = false;
        self.timers.stop(Timer::Evaluation);
        self.update_heard_members(now);
        self.settle_leaving_vips(now);
        self.release_unwanted(now);
        self.sync_probes_and_install_state(now);
        self.end_waits_for_records(now);
        if !self.is_settled(now) {
            // Due again as soon as it is settled (E8).
            self.timers.set(Timer::Evaluation, now);
            return;
        }
        for (group_id, group) in Arc::clone(&self.desired.groups).iter() {
            let Evaluation { decision, unowned_since } = self.evaluate_group(now, *group_id, group);
            self.group_mut(*group_id).unowned_since = unowned_since;
            self.apply_decision(now, *group_id, group, decision);
            // A preferred node may have come or gone, or changed its health (E58).
            if self.prefers_other_nodes(group) && self.index.owned.contains(group_id) {
                self.flags.may_hand_over = true;
            }
        }
    }

    fn apply_decision(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        decision: Decision,
    ) {
        match decision {
            Decision::DoNothing => {}
            Decision::StandBy => self.flags.has_first_rank = true,
            Decision::WaitUntil(until) => {
                let until = until.max(now + Duration::from_millis(1));
                self.timers.set_no_later(Timer::Evaluation, until);
            }
            Decision::TakeOver(takeover) => self.take_over(now, group_id, group, takeover),
            Decision::RequestHellos(takeover) => {
                self.hello_queue.request_hellos(now, self.request_interval());
                let decision = takeover.map_or(self.wait_for_recheck(now), Decision::TakeOver);
                self.apply_decision(now, group_id, group, decision);
            }
        }
    }

    fn evaluate_group(&self, now: Time, group_id: GroupId, group: &VipGroup) -> Evaluation {
        let state = self.groups.get(&group_id);
        let ranking = self.ranking(now, group_id, group);
        let may_take_over = !self.desired.shutting_down && state.is_none_or(GroupState::is_idle);
        let Some(our_key) = ranking.our_key().filter(|_| may_take_over) else {
            let unowned_since = state.and_then(|state| state.unowned_since.clone());
            return Evaluation { decision: Decision::DoNothing, unowned_since };
        };
        let decision = if let Some(until) = self.lease(now, group_id).blocked_until() {
            Decision::WaitUntil(until)
        } else if let Some(until) = self.left_to_restarting_owner_until(now, group_id, group) {
            Decision::WaitUntil(until)
        } else if let Some((owner, claim)) = self.members.claimant(group_id, now) {
            self.evaluate_claimed(ranking, our_key, owner, claim)
        } else {
            return self.evaluate_unowned(ranking, our_key);
        };
        Evaluation { decision, unowned_since: None }
    }

    /// Evaluates a group that the member `owner` claims.
    fn evaluate_claimed(
        &self,
        ranking: Ranking<'_>,
        our_key: RankKey,
        owner: &Member,
        claim: MemberClaim,
    ) -> Decision {
        let now = ranking.now;
        // E29
        if claim.reported_state == ReportedState::HandingOver(self.our_id)
            && !self.declines_offer(now, ranking.group_id, owner)
        {
            return Decision::TakeOver(
                TakeoverReason::HandedOver(owner.sender.node.clone()).into(),
            );
        }
        if !owner.is_silent(now) {
            let is_first = ranking.is_among_first(1, our_key, owner);
            return if is_first { Decision::StandBy } else { Decision::DoNothing };
        }
        let reason = TakeoverReason::OwnerSilent(owner.sender.node.clone());
        if self.should_replace_restarting_owner(ranking, our_key, owner) {
            return Decision::TakeOver(reason.into());
        }
        let rank = ranking.rank_to_replace_owner(our_key, owner);
        let probe = self.kernel_probes.get(&owner.id);
        let start = match probe.map(|probe| (probe.status(now), probe.next_probe_at())) {
            // E14
            Some((KernelStatus::Unresponsive(since), _)) => owner.silent_at().max(since),
            Some((_, next)) => return Decision::WaitUntil(next.unwrap_or(now + RECHECK_INTERVAL)),
            None if rank < PROBING_RANKS => owner.silent_at(),
            // E13
            None if now < ranking.moves_up_at(rank, owner) => {
                return Decision::WaitUntil(ranking.moves_up_at(rank, owner));
            }
            // E15
            None => owner.last_hello_at + answer_time_of(owner) + ANSWER_CUTOFF,
        };
        if now >= start && self.may_miss_owner_alone(ranking, owner) {
            return Decision::RequestHellos(None);
        }
        let our_turn = ranking.next_turn(rank, start, self.grace_until(), Some(owner.id));
        if now < our_turn {
            return Decision::WaitUntil(our_turn);
        }
        // Another host has to have been heard since the owner's kernel stopped answering, which may be long
        // after the owner's process fell silent.
        let since = probe.map_or_else(|| owner.suspect_at(), |probe| probe.unanswered_since);
        let takeover = Takeover { owner_silence: now.since(owner.last_hello_at), ..reason.into() };
        self.require_witness(ranking, since, takeover)
    }

    /// Returns whether a bad cable of this node may be why the `owner` seems silent. Other candidates would miss a lost owner,
    /// too, and say so before the timeout ends, so a real failover does not wait (E16).
    fn may_miss_owner_alone(&self, ranking: Ranking<'_>, owner: &Member) -> bool {
        let others = || self.members.all().filter(|member| member.sender.node != owner.sender.node);
        // Where hellos are lost, the others may only seem silent, too.
        let has_others = ranking.candidates().next().is_some()
            || owner.has_lost_hellos() && others().next().is_some();
        if !has_others
            || ranking.now >= owner.silent_at() + MAX_TIMEOUT
            || others().any(|member| member.misses(owner))
        {
            return false;
        }
        let is_heard_by_other = others().any(|member| member.received_at >= owner.suspect_at());
        // If no other member was heard, all may have been lost with the owner, or this node loses frames.
        // So wait for a second round of probes: over a good cable, the witnesses answer every round.
        let has_asked_again =
            ranking.now >= owner.silent_at() + self.options.interval * UNCONFIRMED_INTERVALS;
        is_heard_by_other
            || owner.has_lost_hellos()
            || !has_asked_again
            || self.witnesses.were_missed_since(owner.received_at)
    }

    /// Evaluates a group that no member claims. It is taken by rank, once every live member has stated all groups it
    /// owns (E18).
    fn evaluate_unowned(&self, ranking: Ranking<'_>, our_key: RankKey) -> Evaluation {
        let Ranking { now, group_id, group, .. } = ranking;
        let policy = self.options.policy;
        let state = self.groups.get(&group_id);
        let unowned_since = state.and_then(|state| state.unowned_since.clone());
        let settled_at = self.connectivity.settled_at().unwrap_or(now);
        let is_incomplete = self.members.live(now).any(|member| !member.has_all_claims());
        // The control-plane address must not wait for the API server behind it (E41, E45).
        let is_unread = self.recorded_owners.is_none()
            && (group.role == Role::Services || policy.record_takes_precedence);
        if (is_incomplete || is_unread) && now < settled_at + LEASE_READ_TIMEOUT {
            return Evaluation { decision: self.wait_for_recheck(now), unowned_since };
        }
        let Some(failing_delay) = self.delay_of_failing_node(ranking, our_key.health) else {
            return Evaluation { decision: Decision::DoNothing, unowned_since };
        };
        let (since, reason) =
            unowned_since.unwrap_or_else(|| self.unowned_start_and_reason(now, group_id));
        let first_claim_at = Time::at(self.first_claim_delay(group_id));
        let start = since.max(settled_at).max(first_claim_at).max(self.all_owners_heard_at());
        let start = start + failing_delay;
        // The routes of the process before this one are withdrawn a moment after the start (E62).
        let takes_back = group.routed
            && self.lease(now, group_id).names_this_node()
            && self.keeps_over_restart(ranking);
        let rank = if takes_back { 0 } else { ranking.rank(our_key, None) };
        let our_turn = ranking.next_turn(rank, start, self.grace_until(), None);
        let decision = if now < our_turn {
            Decision::WaitUntil(our_turn)
        } else {
            // A live host is needed now: what was received before may have come from the other side of a network split.
            let recently = Time::at(now.since_start().saturating_sub(ISOLATED_AFTER));
            let recently = self.connectivity.listening_since().max(recently);
            // Where hellos do not pass, a witness does not show that this node can still read the record (E48).
            let is_provisional = !self.desired.is_single_node
                && !self.members.has_live(now)
                && self.lease(now, group_id).has_lapsed_unheard();
            let takeover = Takeover { is_provisional, ..reason.clone().into() };
            self.require_witness(ranking, recently, takeover)
        };
        Evaluation { decision, unowned_since: Some((since, reason)) }
    }

    /// Returns when every owner has had time for two hellos since the carrier came (E18). On a large segment an owner does not answer
    /// all nodes that start at once, and its hellos may be further apart than the listening time.
    fn all_owners_heard_at(&self) -> Time {
        if !is_large_segment(self.members.count()) {
            return Time::START;
        }
        self.connectivity.listening_since() + self.shared_interval().max(self.options.interval) * 2
    }

    /// Returns from when a group that has just been found without owner counts as unowned, and why.
    fn unowned_start_and_reason(&self, now: Time, group_id: GroupId) -> (Time, TakeoverReason) {
        if let Some(node) = self.lease(now, group_id).unhealthy_remote_owner() {
            return (now + REMOTE_HANDOVER_DELAY, TakeoverReason::HandedOver(node.clone()));
        }
        // A previous owner may still be removing its addresses, and send "released" (E19).
        let state = self.groups.get(&group_id);
        let had_owner = state.is_some_and(|state| state.highest_epoch > Epoch::default());
        (if had_owner { now + RELEASE_GRACE } else { now }, TakeoverReason::Unowned)
    }

    /// Returns how long this node leaves an unowned group to healthier ones; `None` if it does not take it at all (E46).
    fn delay_of_failing_node(&self, ranking: Ranking<'_>, health: NodeHealth) -> Option<Duration> {
        let Ranking { now, group_id, group, .. } = ranking;
        let worst =
            if group.role == Role::Services { NodeHealth::FAILING } else { NodeHealth::DOWN };
        if !self.options.policy.failing_node_defers || self.desired.is_single_node || health < worst
        {
            return Some(Duration::ZERO);
        }
        match self.lease(now, group_id).record().map(|record| &record.holder) {
            None => Some(FAILING_NODE_DELAY),
            Some(GroupHolder::HelloNode { node, .. }) if *node == self.options.sender.node => {
                Some(FAILING_NODE_DELAY)
            }
            // The cloud may still route the address to this node, which has released it for a restart.
            Some(GroupHolder::Released { .. }) => Some(FAILING_NODE_DELAY_AFTER_RELEASE),
            Some(GroupHolder::HelloNode { .. } | GroupHolder::LegacyKubeVip(_)) => None,
        }
    }

    /// Decides on the `takeover` only if a witness was heard at or after `since` (E16); otherwise the Lease decides (E17).
    /// Without a Lease the control-plane address is taken: there is none before the first API server runs, and clients
    /// that reach this node must reach an API server (E41).
    fn require_witness(&self, ranking: Ranking<'_>, since: Time, takeover: Takeover) -> Decision {
        let Ranking { now, group_id, group, .. } = ranking;
        if self.desired.is_single_node || self.connectivity.has_witness_since(since) {
            return Decision::TakeOver(takeover);
        }
        // An owner that was heard a moment ago may still answer the hello request, which was sent soon after its
        // silence became suspicious.
        let had_time_to_answer = !matches!(takeover.reason, TakeoverReason::OwnerSilent(_))
            || now >= since + RECHECK_INTERVAL * 2;
        let takeover = Takeover { is_provisional: true, ..takeover };
        let takeover = match self.lease(now, group_id).allows_takeover() {
            None if group.role == Role::ControlPlane && had_time_to_answer => Some(takeover),
            Some(true) => Some(Takeover { reason: TakeoverReason::LeaseExpired, ..takeover }),
            _ => None,
        };
        Decision::RequestHellos(takeover.filter(|_| self.lease_may_decide(now, group.role)))
    }

    /// Returns whether the Lease may decide: only after every member had the time to answer.
    fn lease_may_decide(&self, now: Time, role: Role) -> bool {
        // When listening for the control plane only, the hello request was sent before.
        let answer_time =
            if role == Role::ControlPlane { Duration::ZERO } else { RECHECK_INTERVAL };
        let settled = self.connectivity.settled_at().is_some_and(|at| now >= at + answer_time);
        settled && !self.members.has_live(now)
    }

    /// Returns the decision to wait for missing information.
    fn wait_for_recheck(&self, now: Time) -> Decision {
        Decision::WaitUntil(now + RECHECK_INTERVAL.min(self.options.interval))
    }

    fn grace_until(&self) -> Time {
        self.timers.get(Timer::Grace).unwrap_or(Time::START)
    }
}
