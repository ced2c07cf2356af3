//! Handovers: a node that shuts down, or is less healthy than another, asks a successor to take over its groups.
//!
//! ```text
//!   owner       "gives to B" ----------------------------> removes addresses, "released"
//!   B                         "takes", addresses, "owns"                              announces again
//! ```

use crate::election::failure_detector::MAX_TIMEOUT;
use crate::election::members::Member;
use crate::election::ranking::{RankKey, Ranking};
use crate::election::timers::Timer;
use crate::election::{GroupState, Handover, HelloElection, OnRefusal, ReleaseReason};
use crate::model::hello::{GroupId, Sender, SenderId};
use crate::model::vip_groups::VipGroup;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{Access, NodeHealth, NodeHealthByRole, NodeName, Role};
use types::state_machine::Time;

/// Timeout for the successor to accept.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(50);
/// Timeout for the successor to install and announce all addresses after it has accepted.
const INSTALL_TIMEOUT: Duration = Duration::from_millis(100);
/// Limit of that timeout with slow hellos. A successor does not wait longer for its nftables.
const MAX_INSTALL_TIMEOUT: Duration = Duration::from_millis(500);
/// Delay before a group that no successor accepted is offered again.
pub(super) const HANDOVER_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Time without a stall after which an address that has left an unresponsive API server may do so again. Its clients may be the
/// load that stalls each server in turn, and each move resets them.
const API_SERVER_SETTLE_TIME: Duration = Duration::from_secs(30);

impl HelloElection {
    /// Starts and continues handovers.
    pub(super) fn run_handovers(&mut self, now: Time) {
        if !self.is_settled(now) && !self.desired.shutting_down {
            return;
        }
        let lacks_access = |role| self.lacks_access_of_a_member(now, role);
        if self.flags.may_hand_over
            || lacks_access(Role::Services)
            || lacks_access(Role::ControlPlane)
            || self.timers.is_expired(Timer::Handover, now)
        {
            self.consider_handovers(now);
        }
        self.rebalance(now);
    }

    fn consider_handovers(&mut self, now: Time) {
        let groups = Arc::clone(&self.desired.groups);
        self.timers.stop(Timer::Handover);
        // A healthy node of a cluster keeps its groups, except for preferred nodes, whose changes set this flag again.
        self.flags.may_hand_over = self.desired.shutting_down || !self.desired.peer_vips.is_empty();
        for group_id in self.owned_groups() {
            let Some(group) = groups.get(&group_id) else { continue };
            self.consider_handover(now, group_id, group);
            let health = self.ranking(now, group_id, group).our_key().map(|key| key.health);
            let Some(held) = self.groups.get(&group_id).and_then(GroupState::held) else {
                continue;
            };
            self.flags.may_hand_over |=
                held.handover.is_some() || health != Some(NodeHealth::HEALTHY);
            let until = match &held.handover {
                Some(handover) => Some(handover.until),
                None => Some(held.next_handover_at).filter(|at| *at > now),
            };
            if let Some(at) = until {
                self.timers.set_no_later(Timer::Handover, at);
            }
        }
    }

    /// Offers an owned group to the next successor, if this node should not keep it (E28).
    fn consider_handover(&mut self, now: Time, group_id: GroupId, group: &VipGroup) {
        let rank_key = self.ranking(now, group_id, group).our_key();
        let must_release = self.desired.shutting_down || rank_key.is_none();
        let due_peers = self.update_successors(now, group_id, group).filter(|_| !must_release);
        let due_nodes = self.update_preferred_nodes(now, group_id, group);
        if self.stays_installed(now, group_id) {
            return;
        }
        let Some(held) = self.held(group_id) else { return };
        let already_asked = match &held.handover {
            Some(handover) if now < handover.until => return,
            Some(handover) if handover.accepted => {
                // The successor has accepted: from now on two nodes own the group.
                let to = handover.to.clone();
                self.release(now, group_id, ReleaseReason::HandedOver(to));
                return;
            }
            Some(handover) => {
                handover.already_asked.iter().copied().chain([handover.to.id()]).collect()
            }
            None if !must_release && now < held.next_handover_at => return,
            None => BTreeSet::new(),
        };
        let on_refusal = match &held.handover {
            _ if must_release => OnRefusal::Release,
            Some(handover) => handover.on_refusal,
            None => OnRefusal::Keep,
        };
        let repeats_offers = now < held.repeats_offers_until && !self.desired.shutting_down;
        let mut limit = rank_key.filter(|_| !must_release);
        // Soon after the last stall of an API server, an unresponsive one counts only as slow (E43). No timer
        // has to end that: a server that stays silent counts as down after some seconds.
        if let Some(key) = limit.as_mut().filter(|key| key.health == NodeHealth::UNRESPONSIVE)
            && let Some(held) = self.held_mut(group_id)
            && held.last_stall_at.is_some_and(|at| now.since(at) < API_SERVER_SETTLE_TIME)
        {
            held.last_stall_at = Some(now);
            key.health = NodeHealth::SLOW;
        }
        let ranking = self.ranking(now, group_id, group);
        let is_new = |id: SenderId| !already_asked.contains(&id);
        let successor = match (due_peers, limit) {
            (Some(due), _) => {
                best_candidate(ranking, |member, _| is_new(member.id) && due.contains(&member.id))
            }
            (None, Some(_)) if due_nodes.iter().any(|id| is_new(*id)) => {
                best_candidate(ranking, |member, _| {
                    is_new(member.id) && due_nodes.contains(&member.id)
                })
            }
            (None, Some(limit)) => self.better_owner(ranking, limit, is_new),
            (None, None) => best_candidate(ranking, |member, _| is_new(member.id)),
        };
        match successor {
            Some(to) => self.offer_handover(now, group_id, to, already_asked, on_refusal),
            // The candidates may not have seen the edit that has made the group (E59).
            None if repeats_offers && !already_asked.is_empty() => {
                // If it is the only candidate, a few lost hellos would have the group released.
                if let Some(to) = self.briefly_silent_successor(now, group_id) {
                    return self.offer_handover(now, group_id, to, BTreeSet::new(), on_refusal);
                }
                if let Some(held) = self.held_mut(group_id) {
                    held.handover = None;
                }
                self.hello_queue.queue_statement(group_id);
                self.consider_handover(now, group_id, group);
            }
            None => self.on_no_successor(now, group_id, on_refusal),
        }
    }

    /// Returns the member that the group is offered to, if that has fallen silent only a moment ago.
    fn briefly_silent_successor(&self, now: Time, group_id: GroupId) -> Option<Sender> {
        let to = &self.held(group_id)?.handover.as_ref()?.to;
        let member = self.members.get(to.id())?;
        (member.is_silent(now) && now < member.received_at + MAX_TIMEOUT).then(|| to.clone())
    }

    /// Returns the member that would serve the group better than this node with the key `ours`, among those that `is_new`
    /// accepts (E28, E43).
    fn better_owner(
        &self,
        ranking: Ranking<'_>,
        ours: RankKey,
        is_new: impl Fn(SenderId) -> bool,
    ) -> Option<Sender> {
        if let Some(candidate) = self.better_candidate(ranking, ours, &is_new) {
            return Some(candidate);
        }
        // Without the API this node does not learn of new endpoints, so it also tries members on which it
        // knows none. A member accepts the group only if it has an endpoint.
        let Ranking { now, group, .. } = ranking;
        let our_health = group.relevant_health(self.desired.health);
        if our_health.access(group.role) != Access::Lost {
            return None;
        }
        self.members_with_access_we_lack(now, group.role)
            .find(|member| {
                is_new(member.id)
                    && our_health.lacks_access_of(group.relevant_health(member.health), group.role)
                    && group.nodes.health_of(&member.sender.node).is_none()
            })
            .map(|member| member.sender.clone())
    }

    /// Like [`Self::better_owner`], among the members that are known to be candidates for the group.
    pub(super) fn better_candidate(
        &self,
        ranking: Ranking<'_>,
        ours: RankKey,
        is_new: impl Fn(SenderId) -> bool,
    ) -> Option<Sender> {
        // No node is better than a healthy one: at rest a thousand groups need no ranking.
        if ours.health_with_access.is_healthy() {
            return None;
        }
        let group = ranking.group;
        let our_health = group.relevant_health(self.desired.health);
        let is_better = |member: &Member, theirs: RankKey| {
            let their_health = group.relevant_health(member.health);
            let node = &member.sender.node;
            if self.drains_to(node, their_health, group.role)
                && group.nodes.health_of(node) <= group.nodes.health_of(&self.options.sender.node)
            {
                return true;
            }
            // A member that ranks worse, or lacks an access that this node has, would hand the group back.
            if theirs > ours || their_health.lacks_access_of(our_health, group.role) {
                return false;
            }
            our_health.lacks_access_of(their_health, group.role)
                || group.role.should_hand_over(ours.health, theirs.health)
        };
        best_candidate(ranking, |member, key| is_new(member.id) && is_better(member, key))
    }

    /// Returns whether this node is drained, and `node` with this `health` can take its Services (E28). Ranks do not depend on that,
    /// because the other nodes have to compute the same ones.
    pub(super) fn drains_to(&self, node: &NodeName, health: NodeHealthByRole, role: Role) -> bool {
        role == Role::Services
            && self.desired.drain_targets.contains(node)
            // Only hellos tell whether `node` has a BGP session, and none arrive from another segment.
            && !self.members.is_on_other_segment(&self.options.sender, node)
            && role.can_serve(role.health_with_access(health.services, health.services_access))
    }

    fn lacks_access_of_a_member(&self, now: Time, role: Role) -> bool {
        // This is asked at every timeout, and the first condition spares a look at all members.
        self.desired.health.access(role) == Access::Lost
            && self.members_with_access_we_lack(now, role).next().is_some()
    }

    /// Returns the members that have an access which this node lacks for routed or for layer 2 groups.
    fn members_with_access_we_lack(&self, now: Time, role: Role) -> impl Iterator<Item = &Member> {
        self.members.live(now).filter(move |member| {
            let ours = self.desired.health;
            let lacks_access = ours.lacks_access_of(member.health, role)
                || ours.ignoring_bgp().lacks_access_of(member.health.ignoring_bgp(), role);
            lacks_access && self.is_candidate(member, role) && !member.shutting_down
        })
    }

    /// Offers the group to `to` (E29).
    pub(super) fn offer_handover(
        &mut self,
        now: Time,
        group_id: GroupId,
        to: Sender,
        already_asked: BTreeSet<SenderId>,
        on_refusal: OnRefusal,
    ) {
        let until = now + ACCEPT_TIMEOUT.max(self.options.interval);
        let Some(held) = self.held_mut(group_id) else { return };
        held.handover = Some(Handover { to, until, accepted: false, already_asked, on_refusal });
        self.flags.may_hand_over = true;
        self.hello_queue.queue_statement(group_id);
    }

    fn on_no_successor(&mut self, now: Time, group_id: GroupId, on_refusal: OnRefusal) {
        if on_refusal == OnRefusal::Release {
            let reason = if self.desired.shutting_down {
                ReleaseReason::ShutDown
            } else {
                ReleaseReason::NotEligible
            };
            self.release(now, group_id, reason);
            return;
        }
        let Some(held) = self.held_mut(group_id) else { return };
        if held.handover.take().is_some() {
            held.next_handover_at = now + HANDOVER_RETRY_DELAY;
            self.hello_queue.queue_statement(group_id);
        }
    }
}

/// Returns how long an owner serves beside a successor that has accepted (E29). Users set a long hello `interval` where nodes
/// pause, and such a pause must not leave the addresses on no node.
pub(super) fn install_timeout(interval: Duration) -> Duration {
    interval.saturating_mul(2).clamp(INSTALL_TIMEOUT, MAX_INSTALL_TIMEOUT)
}

/// Returns the highest-ranking member among those that `is_suitable` accepts.
fn best_candidate(
    ranking: Ranking<'_>,
    is_suitable: impl Fn(&Member, RankKey) -> bool,
) -> Option<Sender> {
    let suitable = ranking.candidates().filter(|(member, key)| is_suitable(member, *key));
    suitable.min_by_key(|(_, key)| *key).map(|(member, _)| member.sender.clone())
}
