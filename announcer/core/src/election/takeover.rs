//! Decides which groups to take over and which to release, after every relevant input and when a wait has ended.

use crate::election::members::Member;
use crate::election::probe::{ANSWER_CUTOFF, KernelStatus, PROBING_RANKS};
use crate::election::{ElectionEvent, HelloElection, OurRole, OwnerState, ReleaseReason};
use crate::model::hello::{Epoch, GroupId, ReportedState, SenderId};
use crate::model::recorded_owners::GroupHolder;
use crate::model::vip_groups::{OwnedGroup, TakeoverReason, VipGroup};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::hash::hash64;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName, Role};
use types::state_machine::Time;

/// Longest wait for the first view of the Leases before a group without owner is taken over.
const LEASE_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Wait for a "released" message after an owner stopped claiming a group.
const RELEASE_GRACE: Duration = Duration::from_millis(100);
/// Time that an unhealthy owner on another segment has to hand a group over to a member there, and to update the Lease,
/// before a node of this segment takes it.
const REMOTE_HANDOVER_DELAY: Duration = Duration::from_secs(2);
/// In a cloud: time that a failing node leaves to healthy ones for a group that never had an owner.
const FAILING_NODE_DELAY: Duration = Duration::from_secs(3);
/// The same for a group that was released. It is longer than the restart of a healthy node.
const FAILING_NODE_DELAY_AFTER_RELEASE: Duration = Duration::from_secs(15);
/// Longest age of a sign of life of another host: idle members send a hello every second, and answer a request at once.
const WITNESS_MAX_AGE: Duration = Duration::from_millis(1_500);
/// Time in which a hello that was requested arrives.
const HELLO_ANSWER_TIME: Duration = Duration::from_millis(20);
/// Limit of the time for which the kernel of a silent member is believed to answer.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(60);
/// Interval at which missing information is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Decision about one group.
enum TakeoverDecision {
    /// Do nothing until new input arrives.
    DoNothing,
    /// Evaluate again at this time.
    WaitUntil(Time),
    /// Take it over, for this reason; time since the last hello of the previous owner.
    TakeOver(TakeoverReason, Duration),
}

impl HelloElection {
    /// Takes over groups that are due, and releases those that are not wanted any more.
    pub(super) fn evaluate_groups(&mut self, now: Time) {
        let is_due = self.timers.evaluate_at.is_some_and(|at| now >= at);
        let is_silence_due =
            self.next_silence(self.timers.last_timeout_at).is_some_and(|at| now >= at);
        if !(self.timers.needs_evaluation || is_due || is_silence_due) {
            return;
        }
        self.timers.needs_evaluation = false;
        self.timers.evaluate_at = None;
        self.timers.has_first_rank = false;
        self.update_heard_members(now);
        self.release_unwanted(now);
        self.probe_missing_addresses(now);
        if !self.is_settled(now) {
            // Due again as soon as it is settled.
            self.timers.evaluate_at = Some(now);
            return;
        }
        let groups = Arc::clone(&self.desired.groups);
        let mut next: Option<Time> = None;
        for (group_id, group) in groups.iter() {
            match self.evaluate_group(now, *group_id, group) {
                TakeoverDecision::DoNothing => {}
                TakeoverDecision::WaitUntil(until) => {
                    let until = until.max(now + Duration::from_millis(1));
                    next = Some(next.map_or(until, |it| it.min(until)));
                }
                TakeoverDecision::TakeOver(reason, owner_silence) => {
                    self.take_over(now, *group_id, group, reason, owner_silence)
                }
            }
        }
        self.timers.evaluate_at = next;
    }

    fn evaluate_group(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
    ) -> TakeoverDecision {
        let state = self.groups.entry(group_id).or_default();
        if self.desired.shutting_down || !matches!(state.our_role, OurRole::NotOwner) {
            return TakeoverDecision::DoNothing;
        }
        let Some(our_rank_key) = self.our_rank_key(group_id, group) else {
            return TakeoverDecision::DoNothing;
        };
        if let Some(until) = self.blocked_by_lease_until(now, group_id) {
            if let Some(state) = self.groups.get_mut(&group_id) {
                state.unowned_since = None;
            }
            return TakeoverDecision::WaitUntil(until);
        }
        let Some((id, claimant, member_claim)) = self.members.claimant(group_id, now) else {
            return self.evaluate_unowned(now, group_id, group, our_rank_key);
        };
        if let Some(state) = self.groups.get_mut(&group_id) {
            state.unowned_since = None;
        }
        let node = claimant.sender.node.clone();
        if member_claim.reported_state == ReportedState::HandingOver(self.our_id) {
            return TakeoverDecision::TakeOver(TakeoverReason::HandedOver(node), Duration::ZERO);
        }
        if !claimant.is_silent(now) {
            let rank = self.rank(now, group_id, group, our_rank_key, Some(id));
            self.timers.has_first_rank |= rank == 0;
            return TakeoverDecision::DoNothing;
        }
        let rank = self.rank_after(now, (group_id, group), our_rank_key, claimant);
        let (silent_since, deadline) = (claimant.last_hello_at, claimant.silent_at());
        // Since the owner's kernel has stopped answering, which may be long after its process.
        let since = self
            .kernel_probes
            .get(&id)
            .map_or_else(|| claimant.suspect_at(), |probe| probe.unanswered_since);
        let answered_until = silent_since + self.answer_time_of(claimant) + ANSWER_CUTOFF;
        let earliest =
            match self.kernel_probes.get(&id).map(|it| (it.status(now), it.next_probe_at())) {
                Some((KernelStatus::Unresponsive(since), _)) => deadline.max(since),
                Some((_, next)) => {
                    return TakeoverDecision::WaitUntil(next.unwrap_or(now + RECHECK_INTERVAL));
                }
                None if rank >= PROBING_RANKS && now < deadline + self.turn_of_ranks(rank) => {
                    return TakeoverDecision::WaitUntil(deadline + self.turn_of_ranks(rank));
                }
                None if rank >= PROBING_RANKS => answered_until,
                None => deadline,
            };
        let first_turn = earliest + self.delay_per_rank() * rank;
        let our_turn = self.next_turn(now, first_turn, (group_id, group), Some(id));
        if now < our_turn {
            return TakeoverDecision::WaitUntil(our_turn);
        }
        self.require_neighbor_frame(
            now,
            (group_id, group.role),
            since,
            TakeoverReason::OwnerSilent(node),
            now.since(silent_since),
        )
    }

    /// Evaluates a group without owner. It is taken by rank, once every live member has stated all groups it owns.
    fn evaluate_unowned(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        rank_key: RankKey,
    ) -> TakeoverDecision {
        let settled_at = self.connectivity.settled_at().unwrap_or(now);
        let is_incomplete =
            self.members.all().any(|(_, it)| !it.is_silent(now) && !it.has_all_claims());
        // The control-plane address must not wait for the API server behind it.
        let is_unread = self.recorded_owners.is_none()
            && (group.role == Role::Services || self.settings.policy.in_cloud);
        if (is_incomplete || is_unread) && now < settled_at + LEASE_READ_TIMEOUT {
            return TakeoverDecision::WaitUntil(now + RECHECK_INTERVAL.min(self.settings.interval));
        }
        let Some(failing_delay) = self.delay_of_failing_node(group_id, group.role, rank_key.health)
        else {
            return TakeoverDecision::DoNothing;
        };
        let unhealthy_owner = self.unhealthy_remote_owner(now, group_id).cloned();
        let state = self.groups.entry(group_id).or_default();
        let (wait, reason) = match unhealthy_owner {
            Some(node) => (REMOTE_HANDOVER_DELAY, TakeoverReason::HandedOver(node)),
            // A previous owner that does not claim the group any more may still be removing its addresses, and send
            // "released".
            None if state.highest_epoch > Epoch::default() => {
                (RELEASE_GRACE, TakeoverReason::Unowned)
            }
            None => (Duration::ZERO, TakeoverReason::Unowned),
        };
        let (since, reason) = state.unowned_since.get_or_insert((now + wait, reason)).clone();
        let rank = self.rank(now, group_id, group, rank_key, None);
        let earliest = since.max(settled_at).max(Time::at(self.settings.policy.first_claim_delay));
        let earliest = earliest + failing_delay;
        let first_turn = earliest + self.delay_per_rank() * rank;
        let our_turn = self.next_turn(now, first_turn, (group_id, group), None);
        if now < our_turn {
            return TakeoverDecision::WaitUntil(our_turn);
        }
        // A live host is needed now: what was received before may have come from the other side of a network split.
        let recently = Time::at(now.since_start().saturating_sub(WITNESS_MAX_AGE));
        let neighbor_frame_since = self.connectivity.listening_since().max(recently);
        self.require_neighbor_frame(
            now,
            (group_id, group.role),
            neighbor_frame_since,
            reason,
            Duration::ZERO,
        )
    }

    /// Returns how long this node leaves an unowned group to healthier ones; `None` if it does not take it at all. In a cloud, a
    /// failing owner may never hear of a healthier node to hand over to.
    fn delay_of_failing_node(
        &self,
        group_id: GroupId,
        role: Role,
        health: NodeHealth,
    ) -> Option<Duration> {
        let worst = if role == Role::Services { NodeHealth::FAILING } else { NodeHealth::DOWN };
        if !self.settings.policy.in_cloud || self.desired.is_single_node || health < worst {
            return Some(Duration::ZERO);
        }
        match self.recorded_owners.as_ref().and_then(|it| it.get(&group_id)).map(|it| &it.holder) {
            None => Some(FAILING_NODE_DELAY),
            Some(GroupHolder::HelloNode { node, .. }) if *node == self.settings.sender.node => {
                Some(FAILING_NODE_DELAY)
            }
            // The cloud may still route the address to this node, which has released it for a restart.
            Some(GroupHolder::Released { .. }) => Some(FAILING_NODE_DELAY_AFTER_RELEASE),
            Some(GroupHolder::HelloNode { .. } | GroupHolder::LegacyKubeVip(_)) => None,
        }
    }

    /// Decides on a takeover only if another host was heard after `since`; otherwise the Lease decides. Without a Lease
    /// the control-plane address is taken: there is none before the first API server runs, and clients that reach this
    /// node must reach an API server.
    fn require_neighbor_frame(
        &mut self,
        now: Time,
        (group_id, role): (GroupId, Role),
        since: Time,
        reason: TakeoverReason,
        owner_silence: Duration,
    ) -> TakeoverDecision {
        if self.desired.is_single_node || self.connectivity.has_neighbor_frame_since(since) {
            return TakeoverDecision::TakeOver(reason, owner_silence);
        }
        self.hello_queue.request_hellos(now, self.settings.interval);
        // An owner that was heard a moment ago may still answer the hello request, which was sent when its silence
        // became suspicious.
        let had_time_to_answer = !matches!(reason, TakeoverReason::OwnerSilent(_))
            || now >= since + RECHECK_INTERVAL * 2;
        let takeover_reason = match self.lease_allows_takeover(now, group_id) {
            None if role == Role::ControlPlane && had_time_to_answer => Some(reason),
            Some(true) => Some(TakeoverReason::LeaseExpired),
            _ => None,
        };
        if let Some(reason) = takeover_reason.filter(|_| self.lease_may_decide(now, role)) {
            return TakeoverDecision::TakeOver(reason, owner_silence);
        }
        TakeoverDecision::WaitUntil(now + RECHECK_INTERVAL.min(self.settings.interval))
    }

    /// Returns whether the Lease may decide: only after every member had the time to answer.
    fn lease_may_decide(&self, now: Time, role: Role) -> bool {
        // When listening for the control plane only, the hello request was sent before.
        let answer_time =
            if role == Role::ControlPlane { Duration::ZERO } else { RECHECK_INTERVAL };
        let settled = self.connectivity.settled_at().is_some_and(|at| now >= at + answer_time);
        settled && !self.has_live_members(now)
    }

    pub(super) fn our_rank_key(&self, group_id: GroupId, group: &VipGroup) -> Option<RankKey> {
        rank_key(group_id, group, (&self.settings.sender.node, self.our_id), self.desired.health)
    }

    /// Returns the rank of `rank_key`: the number of live members before it, not counting the current owner `excluded`.
    pub(super) fn rank(
        &self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        rank_key: RankKey,
        excluded: Option<SenderId>,
    ) -> u32 {
        let others = self.candidates(now, group_id, group);
        let ahead = others.filter(|(id, _, it)| Some(*id) != excluded && *it < rank_key).count();
        u32::try_from(ahead).unwrap_or(u32::MAX)
    }

    /// Returns the rank of `rank_key` after the silence of the current `owner`.
    ///
    /// The first three ranks speak as soon as the silence is suspicious. Where none of them does, they were lost together
    /// with the owner (one rack, one hypervisor), and the next three take their place.
    pub(super) fn rank_after(
        &self,
        now: Time,
        (group_id, group): (GroupId, &VipGroup),
        rank_key: RankKey,
        owner: &Member,
    ) -> u32 {
        let rank = self.rank(now, group_id, group, rank_key, Some(owner.id));
        if rank < PROBING_RANKS || now < owner.silent_at() + self.turn_of_ranks(rank) {
            return rank;
        }
        let mut ahead = self
            .candidates(now, group_id, group)
            .filter(|(id, _, it)| *id != owner.id && *it < rank_key);
        let is_lost = ahead.all(|(_, member, _)| member.last_hello_at < owner.suspect_at());
        if is_lost { rank % PROBING_RANKS } else { rank }
    }

    /// Returns how long after the timeout of an owner this rank waits for a hello of those before it.
    fn turn_of_ranks(&self, rank: u32) -> Duration {
        (self.settings.interval + HELLO_ANSWER_TIME) * (rank / PROBING_RANKS)
    }

    /// Returns how long the kernel of `member` may answer after its last hello.
    pub(super) fn answer_time_of(&self, member: &Member) -> Duration {
        member.answer_time.unwrap_or(self.settings.fence_time).min(MAX_ANSWER_TIME)
    }

    /// Returns the live members that could own the group, each with its rank key.
    pub(super) fn candidates<'a>(
        &'a self,
        now: Time,
        group_id: GroupId,
        group: &'a VipGroup,
    ) -> impl Iterator<Item = (SenderId, &'a Member, RankKey)> {
        let live_members = self.members.all().filter(move |(_, member)| {
            self.is_candidate(member, group.role) && !member.shutting_down && !member.is_silent(now)
        });
        live_members.filter_map(move |(id, member)| {
            Some((id, member, member_rank_key(group_id, group, member)?))
        })
    }

    /// Returns whether `member` is a candidate for the same groups in `role` as this process. One process may manage
    /// the control-plane address only, another Services as well: for that address the instance does not matter.
    pub(super) fn is_candidate(&self, member: &Member, role: Role) -> bool {
        let same_instance = member.sender.instance_name() == self.settings.sender.instance_name();
        let same_groups =
            member.candidate_groups.for_role(role) == self.desired.candidate_groups.for_role(role);
        same_groups && (same_instance || role == Role::ControlPlane)
    }

    /// Returns when this node may take over a group that it could have taken over at `first_turn`.
    ///
    /// Turns of the first ranks repeat until one of them has acted. A process that was delayed past its turn waits for
    /// the next: the hello of a node whose turn came meanwhile may still be on its way.
    fn next_turn(
        &self,
        now: Time,
        first_turn: Time,
        (group_id, group): (GroupId, &VipGroup),
        excluded: Option<SenderId>,
    ) -> Time {
        let earliest = now.max(self.timers.grace_until);
        let others = self.candidates(now, group_id, group).filter(|(id, ..)| Some(*id) != excluded);
        let others = others.take(PROBING_RANKS as usize - 1).count();
        let round = self.delay_per_rank() * u32::try_from(1 + others).unwrap_or(PROBING_RANKS);
        let delay = earliest.since(first_turn + self.delay_per_rank() / 2);
        if others == 0 || round.is_zero() {
            return first_turn.max(self.timers.grace_until);
        }
        let missed_turns = delay.as_nanos().div_ceil(round.as_nanos());
        let turn = first_turn + round * u32::try_from(missed_turns).unwrap_or(0);
        turn.max(self.timers.grace_until)
    }

    /// Delay between two ranks: long enough to receive a hello of the one before.
    fn delay_per_rank(&self) -> Duration {
        self.settings.interval * 2 / 5
    }
}

// Takeover and release of groups. A takeover raises the epoch and probes new addresses; a release is sent after the
// addresses have left the interface.

/// Longest time for addresses to leave the interface, and for routers to choose another path.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

impl HelloElection {
    pub(super) fn take_over(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        reason: TakeoverReason,
        owner_silence: Duration,
    ) {
        let claimed_epoch = self.members.highest_epoch(group_id);
        let state = self.groups.entry(group_id).or_default();
        let epoch = state.highest_epoch.max(claimed_epoch).next();
        state.highest_epoch = epoch;
        state.unowned_since = None;
        state.yielded_to_lease = false;
        state.lease_mismatch_since = None;
        // Addresses that the previous owner served are hardly in use by other hosts; new ones have to be probed first.
        let inherited = matches!(
            reason,
            TakeoverReason::OwnerSilent(_)
                | TakeoverReason::HandedOver(_)
                | TakeoverReason::Released(_)
        );
        let mut free_vips = if inherited {
            group.l2_vips().clone()
        } else {
            self.restart.left_to_kernel(group.l2_vips())
        };
        if group.role == Role::Services {
            free_vips.retain(|vip| !self.interface.nodes.contains(&vip.ip()));
            // This node had the addresses until now, so no other host uses them. A node that was just taking them over, or
            // handing them over, when its process was killed may still answer for half a second.
            if reason != TakeoverReason::Restarted {
                let vips = free_vips.iter().copied();
                self.address_probes.probe_installed(vips, (group_id, group.role));
            }
        }
        self.events.push(ElectionEvent::TakenOver {
            group_id,
            reason: reason.clone(),
            owner_silence,
        });
        let was_silent =
            matches!(reason, TakeoverReason::OwnerSilent(_)) && !owner_silence.is_zero();
        state.owner_lost_at =
            was_silent.then(|| Time::at(now.since_start().saturating_sub(owner_silence)));
        state.our_role =
            OurRole::OwnerState(Box::new(OwnerState::new(epoch, now, reason, free_vips)));
        self.hello_queue.cancel_release(group_id);
        self.hello_queue.queue_statement(group_id);
        // The next `handle_timeout`, which is due now, probes new addresses.
        self.timers.needs_evaluation = true;
    }

    /// Probes wanted addresses of owned groups that are not known to be free, and drops those that are not wanted any
    /// more.
    fn probe_missing_addresses(&mut self, now: Time) {
        let Self { groups, desired, address_probes, installed, hello_queue, .. } = self;
        for (group_id, state) in groups.iter_mut() {
            let OurRole::OwnerState(held) = &mut state.our_role else { continue };
            let Some(group) = desired.groups.get(group_id) else { continue };
            held.free_vips.retain(|vip| group.l2_vips().contains(vip));
            for vip in group.l2_vips().difference(&held.free_vips) {
                address_probes.start(*vip, (*group_id, group.role), now);
            }
            let all_installed = installed.complete.contains(group_id) || group.l2_vips().is_empty();
            if all_installed != std::mem::replace(&mut held.all_installed, all_installed) {
                hello_queue.queue_statement(*group_id);
            }
        }
        address_probes.retain(|vip, group_id| {
            let held = groups.get(&group_id).and_then(|state| state.held());
            held.is_some_and(|held| !held.free_vips.contains(&vip))
                && desired.groups.get(&group_id).is_some_and(|it| it.l2_vips().contains(&vip))
        });
    }

    fn release_unwanted(&mut self, now: Time) {
        let unwanted: Vec<GroupId> = self
            .groups
            .iter()
            .filter(|(id, state)| state.held().is_some() && !self.desired.groups.contains_key(id))
            .map(|(id, _)| *id)
            .collect();
        unwanted
            .into_iter()
            .for_each(|group_id| self.release(now, group_id, ReleaseReason::NotNeeded));
    }

    /// Ends the ownership of a group; "released" is sent when its addresses are off the interface.
    pub(super) fn release(&mut self, now: Time, group_id: GroupId, reason: ReleaseReason) {
        let Some(state) = self.groups.get_mut(&group_id) else { return };
        let Some(epoch) = state.end_ownership(now + RELEASE_TIMEOUT) else { return };
        if !reason.notifies_members() {
            state.our_role = OurRole::NotOwner;
        } else if matches!(
            reason,
            ReleaseReason::NotNeeded | ReleaseReason::ShutDown | ReleaseReason::LeaseHeldElsewhere
        ) {
            state.highest_epoch = state.highest_epoch.max(epoch);
        }
        self.events.push(ElectionEvent::Released { group_id, reason });
        self.timers.needs_evaluation = true;
    }

    pub(super) fn release_all(&mut self, now: Time, reason: &ReleaseReason) {
        let held: Vec<GroupId> = self.groups.keys().copied().collect();
        held.into_iter().for_each(|group_id| self.release(now, group_id, reason.clone()));
    }

    /// Sends "released" for groups whose addresses have left the interface.
    pub(super) fn finish_releases(&mut self, now: Time) {
        let draining = self.draining();
        let Self { groups, installed, hello_queue, .. } = self;
        for (group_id, state) in groups.iter_mut() {
            if let OurRole::Releasing { epoch, until } = state.our_role
                && (!installed.present.contains(group_id) && !draining.contains(group_id)
                    || now >= until)
            {
                state.our_role = OurRole::NotOwner;
                hello_queue.queue_release(*group_id, epoch);
            }
        }
    }

    /// Returns released groups that routers may still send to this node for: routes are drained before they are
    /// withdrawn.
    pub(super) fn draining(&self) -> BTreeSet<GroupId> {
        let releasing =
            self.groups.iter().filter(|(_, it)| matches!(it.our_role, OurRole::Releasing { .. }));
        let draining = releasing.map(|(group_id, _)| *group_id).filter(|group_id| {
            let group = self.desired.groups.get(group_id).filter(|it| it.routed);
            group.is_some_and(|it| {
                it.role == Role::Services
                    && it.nodes.health_of(&self.settings.sender.node).is_some()
            })
        });
        draining.filter(|_| !self.desired.shutting_down).collect()
    }

    pub(super) fn next_release_timeout(&self) -> Option<Time> {
        let timeouts = self.groups.values().filter_map(|state| match state.our_role {
            OurRole::Releasing { until, .. } => Some(until),
            _ => None,
        });
        timeouts.min()
    }
}

impl OwnerState {
    fn new(epoch: Epoch, since: Time, reason: TakeoverReason, free_vips: BTreeSet<Vip>) -> Self {
        Self {
            epoch,
            since,
            reason,
            free_vips,
            all_installed: false,
            announce_generation: 0,
            last_release_epoch: Epoch::default(),
            handover: None,
            next_handover_at: Time::START,
            next_defense_at: Time::START,
            contested_at: None,
        }
    }

    /// Returns the published state of this group.
    pub(super) fn to_owned_group(&self, group: &VipGroup) -> OwnedGroup {
        OwnedGroup {
            name: group.name.clone(),
            epoch: self.epoch,
            since: self.since,
            owner_lost_at: None,
            reason: self.reason.clone(),
            vips: self.free_vips.intersection(group.l2_vips()).copied().collect(),
            announce_generation: self.announce_generation,
        }
    }

    /// Returns whether `owned` is up to date. Addresses are compared only if `vips` is set, because they rarely change.
    pub(super) fn is_published(&self, owned: &OwnedGroup, group: &VipGroup, vips: bool) -> bool {
        self.epoch == owned.epoch
            && self.since == owned.since
            && self.reason == owned.reason
            && self.announce_generation == owned.announce_generation
            && (!vips || self.free_vips.intersection(group.l2_vips()).eq(&owned.vips))
    }
}

// Order in which nodes take over a group: healthier nodes first, then by rendezvous hashing (Thaler and Ravishankar
// 1998), so that a node that joins or leaves does not change the order of the others.

/// Sort key of a sender in the ranking for a group; the lowest takes over first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RankKey {
    pub(super) health: NodeHealth,
    rendezvous_hash: Reverse<u64>,
    sender: SenderId,
}

/// Returns the rank key of a sender for a group, or `None` if its node must not own it.
fn rank_key(
    group_id: GroupId,
    group: &VipGroup,
    (node, id): (&NodeName, SenderId),
    node_health: NodeHealthByRole,
) -> Option<RankKey> {
    let group_health = group.nodes.health_of(node)?;
    Some(RankKey {
        health: group_health.max(node_health.for_role(group.role)),
        rendezvous_hash: Reverse(rendezvous_hash(group_id, id)),
        sender: id,
    })
}

/// Returns the rendezvous hash of a group and a sender; the highest ranks first.
pub(super) fn rendezvous_hash(group_id: GroupId, id: SenderId) -> u64 {
    let mut octets = [0; 16];
    let ids = group_id.0.to_be_bytes().into_iter().chain(id.0.to_be_bytes());
    octets.iter_mut().zip(ids).for_each(|(slot, octet)| *slot = octet);
    hash64(&octets)
}

/// Returns the rank key of a member for a group, or `None` if its node must not own it.
fn member_rank_key(group_id: GroupId, group: &VipGroup, member: &Member) -> Option<RankKey> {
    rank_key(group_id, group, (&member.sender.node, member.id), member.health)
}
